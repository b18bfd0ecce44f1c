/** The findings of a diagnosis in Chinese; the server sends them in English. Not in `zh.ts`, which every page loads. */
import type { ConnectionFinding } from '../api/types';

export const FINDINGS: Record<string, [text: string, remedy?: string]> = {
  registered: ['{node} 已获批准，密钥有效'],
  keyExpired: ['{node} 的密钥已过期', '在 {node} 上重新登录'],
  notApproved: ['{node} 正在等待批准', '批准该设备'],
  userSuspended: ['{node} 的用户已被停用', '恢复该用户'],
  lockedOut: ['{node} 没有 tailnet lock 的有效签名', '如果信任该设备，请在签名设备上为它签名'],
  unknownLock: ['{node} 执行的 tailnet lock 不在集群中', '在管理员的设备上停用该锁'],
  allowed: ['策略允许此连接 {detail}'],
  noRule: ['策略中没有规则允许此连接', '添加授权规则，或把用户加入已获授权的组'],
  postureFailed: ['{node} 不满足规则要求的设备安全状况 {detail}', '让 {node} 满足要求，或修改规则'],
  mapCurrent: ['{node} 已收到最新的网络映射'],
  offline: ['{node} 已离线', '确认 {node} 已开机、tailscaled 正在运行，且能访问服务器地址'],
  unresponsive: [
    '{node} 没有响应，可能已关机，或与网络、所连成员断开',
    '确认 {node} 已开机、tailscaled 正在运行，且能访问服务器地址',
  ],
  mapDelayed: ['{node} 有响应，但尚未收到最新变更', '如果持续如此，请检查它连接的成员'],
  settingsOk: ['{node} 的设置允许此连接'],
  settingsUnknown: ['{node} 未报告其设置', '在 {node} 上查看'],
  shieldsUp: ['{node} 开启了 shields-up，拒绝所有入站连接', '在 {node} 上允许入站连接'],
  routesNotAccepted: ['{node} 未接受路由', '在 {node} 上接受路由'],
  dnsNotAccepted: ['{node} 未使用 tailnet 的 DNS 设置，而应用需要它', '在 {node} 上接受 DNS 设置'],
  exitNodeNotSelected: ['{node} 未选择允许此连接的出口节点', '在 {node} 上选择一个'],
  clientWarning: ['{node} 报告：{detail}'],
  noRouteNeeded: ['{node} 是对等节点，无需路由'],
  routed: ['{detail} 由 {node} 提供'],
  routeNotApproved: ['{node} 通告的 {detail} 尚未获批准', '批准该路由'],
  noRoute: ['{node} 没有收到通往 {detail} 的路由', '通告并批准路由或出口节点，并检查策略中的 via 和 disable-ipv4'],
  notServed: ['没有主机或连接器为 {detail} 的此连接提供服务', '确认其中之一在线、已获批准并提供该端口'],
  forwardingOff: ['路由器 {node} 未开启 IP 转发', '在 {node} 上开启，并写入 /etc/sysctl.d'],
  direct: ['{node} 通过直连应答：{detail}'],
  peerRelayed: ['{node} 通过对等中继应答：{detail}'],
  answered: ['{node} 在 {detail} 内应答，路径未知'],
  relayed: [
    '连接可用，但经过中继（{detail}）；节点之间的 UDP 被阻断，或 NAT 使其无法直连',
    '放行两端的出站 UDP，以及其中一端的入站 UDP 41641 端口；可在节点上运行以下命令测试',
  ],
  noPath: ['{node} 通过直连和中继均无应答', '在两端确认能否访问中继'],
  noTunnel: [
    '可以到达 {node}，但 WireGuard 隧道不通',
    '检查防火墙是否丢弃 WireGuard 流量、时钟是否被回拨，并重启两端的 tailscaled',
  ],
  pingRefused: ['{node} 无法发送 ping：{detail}', '检查其对等节点列表'],
  hostSilent: [
    '到 {node} 的隧道正常，但 {detail} 不应答 ICMP',
    '检查该主机是否在线，以及它的防火墙和回程路由；有些主机只是忽略 ICMP',
  ],
  portUntested: ['客户端无法测试端口上是否有程序监听，也无法测试主机防火墙是否拦截'],
  noRefusals: ['{node} 最近没有拒绝过该来源'],
  refused: ['{node} 拒绝过该来源：{detail}'],
  hostFirewall: ['{node} 的防火墙拒绝过此连接：{detail}', '如果此后尚未放行，请在 {node} 的防火墙中放行'],
  refusalsUnknown: [
    '{node} 不报告被拒绝的连接',
    '使用 Tailscale 1.104 或更高版本，并在 nodeAttrs 中为该节点添加 debug-conn-reject',
  ],
  skipped: ['取决于前面的检查'],
};

export function inChinese(finding: ConnectionFinding): ConnectionFinding {
  const fill = (text = ''): string => text.replace(/\{(node|detail)\}/g, (_, name: 'node' | 'detail') => finding[name]);
  const known = FINDINGS[finding.code];
  return known ? { ...finding, text: fill(known[0]), remedy: fill(known[1]) } : finding;
}
