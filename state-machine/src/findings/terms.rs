//! The Chinese for phrases that members exchange in English, and that become arguments of findings.

const TERMS: &[(&str, &str)] = &[
    ("client port", "客户端端口"),
    ("relay port", "中继端口"),
    ("DNS lookup of ", "DNS 查询 "),
    ("TCP connection to ", "TCP 连接 "),
    ("TLS handshake with ", "TLS 握手 "),
    ("has not completed a write for ", "的一次写入已持续 "),
    ("refuses writes: ", "拒绝写入："),
    // Why the client port is closed.
    ("the engine has stopped", "Raft 引擎已停止"),
    ("the cluster uses a different Noise key", "集群使用了另一个 Noise 密钥"),
    ("a drill", "演练"),
    ("drained", "已排空"),
    ("far behind the leader", "远远落后于 Leader"),
    ("this member is starting", "成员正在启动"),
    ("this member is stopping", "成员正在停止"),
    ("cannot reopen ", "无法重新监听 "),
    // Who is throttled.
    ("address ", "地址 "),
    ("network ", "网段 "),
    ("machine ", "机器 "),
    ("node ", "节点 "),
    ("pre-auth key ", "预授权密钥 "),
    ("API key ", "API 密钥 "),
    ("user ", "用户 "),
    ("the relay host of region ", "中继主机，区域 "),
    ("all callers together", "所有调用方合计"),
    // For what.
    ("unfinished requests", "未完成的请求"),
    ("wrong API keys", "错误的 API 密钥"),
    ("refused ID tokens", "被拒绝的 ID 令牌"),
    ("refused registrations", "被拒绝的注册"),
    ("new logins", "新登录"),
    ("new logins while those of the member are at their limit", "成员登录数达到上限时的新登录"),
    ("sign-ins that begin", "发起的登录"),
    ("sign-ins that return from the provider", "从身份提供方返回的登录"),
    ("new nodes", "新节点"),
    ("reports and other changes", "上报和其他变更"),
    ("changes while it is unapproved, suspended or expired", "未批准、已停用或已过期期间的变更"),
    ("SSH connections that need approval", "需要批准的 SSH 连接"),
    ("changes of routes", "路由变更"),
    ("map streams", "网络映射流"),
    ("changes of tailnet lock", "Tailnet lock 变更"),
    ("disablement secrets", "停用密钥"),
    ("changes of its certificate or ports", "证书或端口变更"),
    ("changes of their own nodes and keys", "本人节点和密钥的变更"),
    ("changes without the admin role", "非管理员的变更"),
    ("changes of nodes, keys and services by programs", "程序对节点、密钥和服务的变更"),
    // Results of policy tests.
    ("allowed", "允许"),
    ("not allowed", "不允许"),
    ("accepted", "允许"),
    ("checked", "需要确认"),
    ("denied", "拒绝"),
];

/// Errors of the operating system, which follow an address or a path.
const SYSTEM_ERRORS: &[(&str, &str)] = &[
    ("Connection refused", "连接被拒绝"),
    ("Connection reset by peer", "连接被对端重置"),
    ("Connection timed out", "连接超时"),
    ("No route to host", "没有到主机的路由"),
    ("Network is unreachable", "网络不可达"),
    ("No space left on device", "设备上没有剩余空间"),
    ("Read-only file system", "文件系统只读"),
    ("Input/output error", "输入/输出错误"),
    ("Permission denied", "权限不足"),
    (" (os error ", " (错误号 "),
];

/// Translates the longest phrase that the text begins with, and the system's errors in the rest.
pub fn translate_term(text: &str) -> Option<String> {
    let found = TERMS.iter().filter_map(|(english, chinese)| Some((*chinese, text.strip_prefix(english)?)));
    let (chinese, rest) = found.min_by_key(|(_, rest)| rest.len())?;
    Some(
        SYSTEM_ERRORS
            .iter()
            .fold(format!("{chinese}{rest}"), |text, (english, chinese)| text.replace(english, chinese)),
    )
}
