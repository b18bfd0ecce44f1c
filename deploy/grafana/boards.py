#!/usr/bin/env python3
"""Generates the Grafana dashboards in English and Chinese.

boards.py                writes dashboards/en and dashboards/zh
boards.py --check        fails if a file is out of date, a query uses an unknown metric, a runbook link is broken, or a
                         panel shows a wrong value during a recorded outage
boards.py --ask URL      runs all queries against a Prometheus server and lists those that return no data
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parent.parent
RECORDED = HERE.parent / "prometheus/recorded"
LANGUAGES = ("en", "zh")
DOCS = SOURCES / "docs"
# The parts of the manual that exist in Chinese.
TRANSLATED = ("get-started/", "cluster/", "incidents/")

# Metrics from other sources: Prometheus itself, and tailscaled on the nodes (see docs/cluster/monitoring.md).
OTHERS = {"up", "ALERTS", "hsraft:rules_loaded"} | {
    "tailscaled_" + name
    for name in (
        "health_messages",
        "inbound_bytes_total",
        "inbound_dropped_packets_total",
        "outbound_bytes_total",
        "outbound_dropped_packets_total",
    )
}

# An empty answer is good news only while the source of the data is there.
MEMBERS_ANSWER = "hsraft_raft_leader"
NODES_ARE_KNOWN = "hsraft_node_metrics_current == 1"
NODES_ANSWER = "tailscaled_outbound_bytes_total"
OR_ZERO = " or on () 0 * count("

GREEN, YELLOW, ORANGE, RED, BLUE, GREY = "green", "yellow", "orange", "red", "blue", "text"
NO_DATA = ("No data", "无数据")


def rate(metric, labels=""):
    return f"rate({metric}{{{labels}}}[$__rate_interval])" if labels else f"rate({metric}[$__rate_interval])"


def quantile(share, metric, by=""):
    return f"histogram_quantile({share}, sum by ({by}le) ({rate(metric + '_bucket')}))"


def or_zero(query, source=MEMBERS_ANSWER):
    """For counters that appear with the first thing they count."""
    return f"{query}{OR_ZERO}{source})"


def current(metric):
    """The highest value among the members with a quorum. What the others say of the cluster is old."""
    return f"max({metric} and on (instance) hsraft_raft_leader > 0)"


def alert(name):
    """The runbook of an alert, relative to docs/. Its anchor is the same in both languages."""
    return f"incidents/alerts.md#{name.lower()}"


def by_member(metric):
    return f"sum by (member) ({metric})"


# ---- Panels. Words that people read are pairs: English and Chinese. ----


def panel(kind, title, queries, **more):
    if isinstance(queries, str):
        queries = [(queries, "")]
    return dict(kind=kind, title=title, queries=queries, **more)


def number(title, queries, **more):
    # Over a range, the last good value would stay on the board while every member is down.
    return panel("stat", title, queries, **{"width": 4, "height": 4, "now": True, **more})


def lines(title, queries, **more):
    return panel("timeseries", title, queries, **more)


def bars(title, query, legend, none=None, source=NODES_ARE_KNOWN, found=None, **more):
    """`none` is shown while `source` is there and `found`, by default the query, is empty."""
    queries = [(query, legend)]
    if none:
        queries.append((f"0 * count({source}) unless on () ({found or query})", none))
    return panel("bargauge", title, queries, now=True, has_none=bool(none), **more)


def states(title, query, legend, words, **more):
    return panel("state-timeline", title, [(query, legend)], words=words, **more)


def text(content, **more):
    return dict(kind="text", title=("", ""), queries=[], content=content, **more)


YES_NO = {1: (GREEN, ("Yes", "是")), 0: (RED, ("No", "否"))}

OVERVIEW = dict(
    name="overview",
    title=("Overview", "总览"),
    panels=[
        number(("Nodes online", "在线节点"), current("headscale_connected_nodes")),
        number(("Nodes offline", "离线节点"), current("(hsraft_nodes - headscale_connected_nodes)")),
        number(("Nodes with expired keys", "密钥已过期的节点"), current("hsraft_nodes_expired"), from_here={1: YELLOW}),
        number(
            ("Members up", "在线成员"),
            'sum(up{job="hsraft"})',
            from_here={0: RED, 1: GREY},
            runbook=alert("HsraftMemberDown"),
        ),
        number(
            ("Accepting writes", "可写入"),
            or_zero("max(hsraft_cluster_can_commit) * (1 - max(hsraft_changes_halted))", 'up{job="hsraft"}'),
            words=YES_NO,
            runbook=alert("HsraftNoQuorum"),
        ),
        number(
            ("Firing alerts", "触发中的告警"),
            or_zero('count(ALERTS{alertname=~"Hsraft.+", alertstate="firing"})', "hsraft:rules_loaded"),
            from_here={0: GREEN, 1: RED},
            runbook="incidents/alerts.md",
        ),
        lines(
            ("Nodes", "节点数"),
            [(current("headscale_connected_nodes"), ("online", "在线")), (current("hsraft_nodes"), ("all", "全部"))],
        ),
        lines(("Clients by member", "各成员的客户端数"), [(by_member("hsraft_map_sessions_open"), "{{member}}")], stacked=True),
        lines(
            ("API requests", "API 请求"),
            [(f"sum by (status) ({rate('headscale_api_requests_total')})", "{{status}}")],
            unit="reqps",
            stacked=True,
        ),
        lines(
            ("API latency", "API 延迟"),
            [
                (quantile(0.5, "headscale_api_request_duration_seconds"), ("median", "中位数")),
                (quantile(0.99, "headscale_api_request_duration_seconds"), ("p99", "p99")),
            ],
            unit="s",
        ),
        lines(
            ("Top API paths", "请求最多的 API 路径"),
            [(f"topk(10, sum by (method, path) ({rate('headscale_api_requests_total')}))", "{{method}} {{path}}")],
            unit="reqps",
        ),
        lines(
            ("Writes", "写入"),
            [
                (f"max({rate('hsraft_raft_applied_entries_total')})", ("log entries", "日志条目")),
                (f"sum({rate('headscale_db_errors_total')})", ("timed out", "超时")),
            ],
            unit="ops",
            runbook=alert("HsraftWritesFail"),
        ),
        lines(
            ("Log sync latency (p99)", "日志落盘延迟（p99）"),
            [(quantile(0.99, "headscale_db_query_duration_seconds", "member, "), "{{member}}")],
            unit="s",
            runbook=alert("HsraftSyncSlow"),
        ),
        lines(
            ("Map responses by type", "网络映射下发量（按类型）"),
            [(f"sum by (type) ({rate('headscale_mapresponse_sent_total')})", "{{type}}")],
            unit="ops",
        ),
    ],
)

RELAYS = dict(
    name="relays",
    title=("Relay network", "中继网络"),
    panels=[
        number(("Connections", "连接数"), "sum(derp_connections)"),
        number(("Home connections", "主中继连接数"), "sum(derp_home_connections)"),
        number(("Relayed traffic", "中继流量"), f"sum({rate('derp_bytes_sent_total')})", unit="Bps"),
        number(
            ("Packets dropped", "丢弃的数据包"),
            or_zero(f"sum({rate('derp_packets_dropped')})"),
            unit="pps",
        ),
        number(
            ("Connections refused", "拒绝的连接"),
            or_zero(f"sum({rate('derp_refused')})"),
            unit="ops",
            runbook=alert("HsraftRelayRefuses"),
        ),
        number(
            ("Withdrawn relays", "已摘除的中继"),
            current("hsraft_members_silent"),
            from_here={0: GREEN, 1: RED},
            runbook=alert("HsraftRelayWithdrawn"),
        ),
        lines(("Connections by relay", "各中继的连接数"), [(by_member("derp_connections"), "{{member}}")], stacked=True),
        bars(("Clients by home relay", "客户端的主中继分布"), by_member("derp_home_connections"), "{{member}}"),
        lines(("Traffic sent by relay", "各中继的发送流量"), [(by_member(rate("derp_bytes_sent_total")), "{{member}}")], unit="Bps"),
        lines(
            ("Traffic received by relay", "各中继的接收流量"),
            [(by_member(rate("derp_bytes_received_total")), "{{member}}")],
            unit="Bps",
        ),
        lines(
            ("Packets received by kind", "收到的数据包（按类型）"),
            [(or_zero(f"sum by (kind) ({rate('derp_packets_received_kind')})"), "{{kind}}")],
            unit="pps",
            about=(
                "Nodes use disco packets to discover direct paths. A high rate of other packets means that nodes"
                " cannot connect directly.",
                "节点通过 disco 报文探测直连路径。其他类型的报文较多时，说明节点之间无法直连。",
            ),
        ),
        lines(
            ("Packets dropped by reason", "丢弃的数据包（按原因）"),
            [(or_zero(f"sum by (reason) ({rate('derp_packets_dropped')})"), "{{reason}}")],
            unit="pps",
        ),
        lines(
            ("Closed connections by reason", "关闭的连接（按原因）"),
            [(or_zero(f"sum by (reason) ({rate('derp_ended')})"), "{{reason}}")],
            unit="ops",
        ),
        lines(
            ("STUN requests answered", "已应答的 STUN 请求"),
            [(or_zero(by_member(rate("stun_requests", 'disposition="success"'))), "{{member}}")],
            unit="reqps",
        ),
        panel(
            "heatmap",
            ("Home relay latency reported by clients", "客户端上报的主中继延迟"),
            [(f"sum by (le) ({rate('hsraft_derp_latency_seconds_bucket')})", "{{le}}")],
            unit="s",
        ),
        lines(
            ("Relayed share of node traffic", "节点流量中经中继的比例"),
            "sum("
            + rate("tailscaled_outbound_bytes_total", 'path="derp"')
            + f") / sum({rate('tailscaled_outbound_bytes_total')})",
            unit="percentunit",
            of_nodes=True,
        ),
    ],
)

CHOSEN = 'headscale_nodes_info{name=~"$node", user=~"$user"} and on () ' + NODES_ARE_KNOWN


def by_node(metric):
    """Only `headscale_nodes_info` says whose a node is."""
    return f"max by (name) ({metric} and on (name) ({CHOSEN}))"


def of_chosen_hosts(series):
    """The same for what the nodes export themselves."""
    return series + ' and on (hostname) tailscale_up{hostname=~"$node", user=~"$user"}'


NODES = dict(
    name="nodes",
    title=("Node health", "节点健康"),
    variables=[
        ("user", ("User", "用户"), "label_values(headscale_nodes_info, user)"),
        ("node", ("Node", "节点"), 'label_values(headscale_nodes_info{user=~"$user"}, name)'),
    ],
    panels=[
        states(
            ("Node status", "节点在线状态"),
            by_node("headscale_nodes_online"),
            "{{name}}",
            {1: (GREEN, ("online", "在线")), 0: (RED, ("offline", "离线"))},
            width=24,
            height=12,
        ),
        bars(
            ("Offline nodes: time since last seen", "离线节点的离线时长"),
            f"sort_desc(time() - {by_node('headscale_nodes_last_seen_timestamp')}"
            " and on (name) headscale_nodes_online == 0)",
            "{{name}}",
            unit="dtdurations",
            from_here={0: RED},
            none=("All online", "全部在线"),
            found=by_node("headscale_nodes_online") + " == 0",
        ),
        bars(
            ("Time until key expiry", "密钥剩余有效期"),
            f"bottomk(20, {by_node('headscale_nodes_expiry_timestamp')} - time())",
            "{{name}}",
            unit="dtdurations",
            from_here={0: RED, 7 * 86400: YELLOW, 30 * 86400: GREEN},
            none=("No expiring keys", "均不过期"),
        ),
        bars(
            ("Client versions", "客户端版本"),
            f"sort_desc(count by (version) (max by (id, version) ({CHOSEN})))",
            "{{version}}",
            width=8,
        ),
        bars(
            ("Operating systems", "操作系统"),
            f"sort_desc(count by (os) (max by (id, os) ({CHOSEN})))",
            "{{os}}",
            width=8,
        ),
        bars(
            ("Routes awaiting approval", "待批准的路由"),
            f"{by_node('headscale_nodes_available_routes')}"
            f" - {by_node('headscale_nodes_approved_routes')} > 0",
            "{{name}}",
            width=8,
            from_here={1: YELLOW},
            none=("None", "无"),
            runbook="tailnet/routes.md",
        ),
        bars(
            ("Health warnings reported by nodes", "节点上报的健康警告"),
            f"topk(20, {by_node('hsraft_node_warnings')})",
            "{{name}}",
            width=24,
            from_here={1: YELLOW},
            runbook="tailnet/nodes.md",
        ),
        lines(
            ("Traffic received by node", "节点接收流量"),
            [(f"topk(10, sum by (hostname) ({of_chosen_hosts(rate('tailscaled_inbound_bytes_total'))}))", "{{hostname}}")],
            unit="Bps",
            of_nodes=True,
        ),
        lines(
            ("Traffic sent by node", "节点发送流量"),
            [(f"topk(10, sum by (hostname) ({of_chosen_hosts(rate('tailscaled_outbound_bytes_total'))}))", "{{hostname}}")],
            unit="Bps",
            of_nodes=True,
        ),
        lines(
            ("Traffic by path (direct or relayed)", "数据路径（直连或中继）"),
            [(f"sum by (path) ({of_chosen_hosts(rate('tailscaled_outbound_bytes_total'))})", "{{path}}")],
            unit="Bps",
            stacked=True,
            of_nodes=True,
        ),
        lines(
            ("Client health messages", "客户端健康消息"),
            [(f"sum by (hostname) ({of_chosen_hosts('tailscaled_health_messages')})", "{{hostname}}")],
            of_nodes=True,
        ),
    ],
)

ACCESS = dict(
    name="access",
    title=("Access audit", "访问审计"),
    panels=[
        text(
            (
                "This dashboard shows where access was denied. Members count rejected logins, API keys and relay"
                " connections. Nodes count the packets that the policy denies, but do not record their source."
                " To find out why a connection is denied, run `hsraft policy why laptop web1:443`."
                " To find out who changed the policy, run `hsraft cluster audit tail`.",
                "本仪表盘显示访问在何处被拒绝。成员统计被拒绝的登录、API 密钥和中继连接；节点统计被策略拒绝的数据包，但不记录其来源。"
                "要查明连接被拒绝的原因，请运行 `hsraft policy why laptop web1:443`；要查看谁修改了策略，请运行 `hsraft cluster audit tail`。",
            ),
            width=24,
            height=4,
        ),
        lines(
            ("Node registrations", "节点注册"),
            [(f"sum by (result) ({rate('hsraft_registrations_total')})", "{{result}}")],
            unit="ops",
        ),
        lines(
            ("Rejected API requests", "被拒绝的 API 请求"),
            [
                (
                    or_zero(
                        "sum by (status, path) (" + rate("headscale_api_requests_total", 'status=~"401|403|429"') + ")"
                    ),
                    "{{status}} {{path}}",
                )
            ],
            unit="reqps",
            runbook=alert("HsraftKeysGuessed"),
        ),
        lines(
            ("Failed client handshakes", "失败的客户端握手"),
            [
                (
                    or_zero("sum by (result) (" + rate("hsraft_noise_handshakes_total", 'result!="ok"') + ")"),
                    "{{result}}",
                )
            ],
            unit="ops",
            runbook=alert("HsraftHandshakesFail"),
        ),
        lines(
            ("Connections rejected by a limit", "因超限被拒绝的连接"),
            [(or_zero(f"sum by (reason) ({rate('hsraft_client_connections_refused_total')})"), "{{reason}}")],
            unit="ops",
            runbook=alert("HsraftClientsTurnedAway"),
        ),
        lines(
            ("Connections refused by relays", "中继拒绝的连接"),
            [(or_zero(f"sum by (reason) ({rate('derp_refused')})"), "{{reason}}")],
            unit="ops",
            runbook=alert("HsraftRelayRefuses"),
        ),
        lines(
            ("SSH check requests", "SSH 确认请求"),
            [(or_zero("sum by (status) (" + rate("hsraft_machine_requests_total", 'path="ssh"') + ")"), "{{status}}")],
            unit="ops",
            about=("To list the connections that await approval, run `hsraft auth ssh list`.", "运行 `hsraft auth ssh list` 可查看等待确认的连接。"),
        ),
        lines(
            ("Packets denied by the policy, by destination node", "被策略拒绝的数据包（按目标节点）"),
            [
                (
                    or_zero(
                        "topk(10, sum by (hostname) ("
                        + rate("tailscaled_inbound_dropped_packets_total", 'reason="acl"')
                        + "))",
                        NODES_ANSWER,
                    ),
                    "{{hostname}}",
                )
            ],
            unit="pps",
            of_nodes=True,
            runbook="tailnet/policy.md",
        ),
        lines(
            # Never because of the policy: only the receiver applies it.
            ("Outbound packets dropped by reason", "丢弃的出站数据包（按原因）"),
            [(or_zero(f"sum by (reason) ({rate('tailscaled_outbound_dropped_packets_total')})", NODES_ANSWER), "{{reason}}")],
            unit="pps",
            of_nodes=True,
        ),
        lines(
            ("Request rate: last hour relative to last day", "请求速率：最近一小时与最近一天之比"),
            [
                (
                    "sum(rate(headscale_api_requests_total[1h])) / sum(rate(headscale_api_requests_total[1d]))",
                    ("API requests", "API 请求"),
                ),
                (
                    "sum(rate(hsraft_noise_handshakes_total[1h])) / sum(rate(hsraft_noise_handshakes_total[1d]))",
                    ("client handshakes", "客户端握手"),
                ),
            ],
            about=("A value of 1 means that the rate equals the daily average.", "1 表示与全天平均速率相同。"),
        ),
        bars(
            ("Top nodes by traffic sent", "发送流量最多的节点"),
            "topk(10, sum by (hostname) (increase(tailscaled_outbound_bytes_total[$__range])))",
            "{{hostname}}",
            unit="bytes",
            of_nodes=True,
        ),
        bars(
            ("Visible peers by node", "各节点可见的对端数"),
            "topk(20, max by (hostname) (tailscale_peer_count))",
            "{{hostname}}",
            width=24,
        ),
    ],
)

CLUSTER = dict(
    name="cluster",
    title=("Cluster", "集群"),
    panels=[
        number(
            ("Leader", "Leader"),
            [("max by (member) (hsraft_raft_is_leader) == 1", "{{member}}")],
            by_name=True,
            nothing=("No leader", "无 Leader"),
            runbook=alert("HsraftNoLeader"),
        ),
        number(
            ("Failures tolerated", "可容忍的故障数"),
            "max(hsraft_cluster_failures_tolerated)",
            words={-1: (RED, ("No quorum", "失去多数派"))},
            from_here={-1: RED, 0: YELLOW, 1: GREEN},
            runbook=alert("HsraftOneMoreLossStopsWrites"),
        ),
        number(
            ("Maximum replication lag", "最大复制延迟（条目）"),
            current("hsraft_raft_lag_max"),
            from_here={0: GREEN, 1000: RED},
            runbook=alert("HsraftMemberLags"),
        ),
        number(
            ("Backup lag", "备份延迟"),
            current("hsraft_backup_rpo_seconds"),
            unit="s",
            words={-1: (RED, ("No backup", "没有备份"))},
            from_here={-1: RED, 0: GREEN, 60: RED},
            runbook=alert("HsraftBackupBehind"),
        ),
        number(
            ("Lowest free disk space", "最小磁盘剩余空间"),
            "min(hsraft_disk_free_bytes)",
            unit="bytes",
            from_here={0: RED, 1 << 30: YELLOW, 10 << 30: GREEN},
            runbook=alert("HsraftDiskShort"),
        ),
        number(
            ("Elections", "选举次数"),
            "max(changes(hsraft_raft_term[$__range]))",
            now=True,
            runbook=alert("HsraftLeaderFlaps"),
        ),
        states(
            ("Members", "成员"),
            "max by (member) (1 + hsraft_cluster_can_commit + hsraft_raft_is_leader)"
            ' or max by (member) (up{job="hsraft"})',
            "{{member}}",
            {
                3: (BLUE, ("leader", "Leader")),
                2: (GREEN, ("follower", "Follower")),
                1: (ORANGE, ("no quorum", "失去多数派")),
                0: (RED, ("down", "不可达")),
            },
            width=24,
            height=5,
        ),
        lines(
            ("Write proposals", "写入提案"),
            [
                (by_member(rate("hsraft_raft_proposals_total")), "{{member}}"),
                (f"sum({rate('hsraft_raft_proposal_failures_total')})", ("timed out", "超时")),
            ],
            unit="ops",
            runbook=alert("HsraftWritesFail"),
        ),
        lines(
            ("Log sync latency (p99)", "日志落盘延迟（p99）"),
            [(quantile(0.99, "hsraft_raft_sync_seconds", "member, "), "{{member}}")],
            unit="s",
            runbook=alert("HsraftSyncSlow"),
        ),
        lines(
            ("Replication lag (entries)", "复制延迟（条目）"),
            current("hsraft_raft_lag_max"),
            runbook=alert("HsraftMemberLags"),
        ),
        lines(
            ("Raft term and slow-disk leadership transfers", "Raft 任期与慢盘引起的 Leader 转移"),
            [
                ("max(hsraft_raft_term)", ("term", "任期")),
                ("sum(hsraft_raft_stepped_aside_total)", ("transfers", "转移次数")),
            ],
            runbook=alert("HsraftLeaderFlaps"),
        ),
        lines(
            ("Backup age", "备份时效"),
            [
                (current("hsraft_backup_rpo_seconds"), ("oldest write not backed up", "最早的未备份写入")),
                (current("hsraft_backup_full_age_seconds"), ("newest full backup", "最新完整备份")),
                (current("hsraft_backup_verified_age_seconds"), ("last test restore", "最近一次恢复测试")),
            ],
            unit="s",
            about=("A value of -1 means that there has been no such backup or test.", "-1 表示尚无对应的备份或测试。"),
            runbook=alert("HsraftBackupBehind"),
        ),
        lines(
            ("Free disk space", "磁盘剩余空间"),
            [(by_member("hsraft_disk_free_bytes"), "{{member}}")],
            unit="bytes",
            runbook=alert("HsraftDiskShort"),
        ),
        lines(
            ("Clock offset (positive: behind)", "时钟偏差（正值表示落后）"),
            [(by_member("hsraft_clock_behind_milliseconds"), "{{member}}")],
            unit="ms",
            runbook=alert("HsraftClockOff"),
        ),
        number(
            ("Time until certificate expiry", "证书剩余有效期"),
            [
                ("min(hsraft_member_certificate_seconds_left)", ("member certificates", "成员证书")),
                ("min(hsraft_authority_seconds_left)", ("cluster CA", "集群 CA")),
                ("min(hsraft_client_certificate_seconds_left)", ("server certificate", "服务器证书")),
            ],
            unit="dtdurations",
            words={-1: (GREY, ("plain HTTP", "明文 HTTP"))},
            from_here={-1: GREY, 0: RED, 7 * 86400: GREEN},
            width=12,
            height=8,
            runbook=alert("HsraftClientCertificateEnds"),
        ),
        number(
            ("Faults", "故障指标"),
            [
                ("max(hsraft_state_hash_mismatches)", ("state hash mismatches", "状态哈希不一致")),
                (
                    or_zero('sum(last_over_time(hsraft_quarantined[1d]) and on (instance) up{job="hsraft"}) > 0'),
                    ("quarantined members", "已隔离的成员"),
                ),
                ("max(hsraft_disk_short)", ("disks almost full", "磁盘将满")),
                ("max(hsraft_backup_failing)", ("backup failing", "备份失败")),
                (or_zero("sum(hsraft_task_panics_total)"), ("task panics", "任务 panic")),
            ],
            from_here={0: GREEN, 1: RED},
            width=12,
            height=8,
            runbook="incidents/troubleshooting.md",
        ),
        number(
            ("Feature level", "功能级别"),
            [
                (current("hsraft_feature_level"), ("active", "当前")),
                (current("hsraft_feature_level_possible"), ("supported by all members", "所有成员均支持")),
            ],
            width=12,
            runbook=alert("HsraftUpgradeUnfinished"),
        ),
        bars(
            ("Time since last disk integrity check", "距上次磁盘完整性检查"),
            'time() - max by (member) (hsraft_scrub_timestamp_seconds > 0)',
            "{{member}}",
            unit="dtdurations",
            height=4,
            none=("Not checked yet", "尚未检查"),
            source=MEMBERS_ANSWER,
            runbook=alert("HsraftNotScrubbed"),
        ),
    ],
)

BOARDS = [OVERVIEW, RELAYS, NODES, ACCESS, CLUSTER]

# ---- From the description to Grafana's JSON. ----

DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
COLORS = {
    "timeseries": {"mode": "palette-classic"},
    # With thresholds, a state timeline replaces each value by its range and ignores the mappings.
    "state-timeline": {"mode": "fixed", "fixedColor": GREY},
}


def said(words, language):
    return words if isinstance(words, str) else words[LANGUAGES.index(language)]


def steps(from_here):
    """Colours from a value on; the first one also counts below. Green is kept for what is known to be good."""
    if not from_here:
        return [{"color": BLUE, "value": None}]
    first, *rest = sorted(from_here)
    if first > 0:
        return [{"color": GREEN, "value": None}] + [{"color": from_here[at], "value": at} for at in sorted(from_here)]
    return [{"color": from_here[first], "value": None}] + [{"color": from_here[at], "value": at} for at in rest]


def mappings(words, language):
    options = {
        str(value): {"color": color, "index": index, "text": said(name, language)}
        for index, (value, (color, name)) in enumerate(words.items())
    }
    return [{"type": "value", "options": options}]


def custom(one):
    if one["kind"] == "timeseries":
        return {
            "drawStyle": "line",
            "lineWidth": 1,
            "fillOpacity": 25 if one.get("stacked") else 8,
            "showPoints": "never",
            "spanNulls": False,
            "stacking": {"group": "A", "mode": "normal" if one.get("stacked") else "none"},
        }
    return {"fillOpacity": 80, "lineWidth": 0} if one["kind"] == "state-timeline" else {}


def options(one, language):
    last = {"calcs": ["lastNotNull"], "fields": "", "values": False}
    legend = {"displayMode": "list", "placement": "bottom", "showLegend": True}
    match one["kind"]:
        case "text":
            return {"mode": "markdown", "content": said(one["content"], language)}
        case "stat":
            mode = "name" if one.get("by_name") else "auto"
            return {"colorMode": "value", "graphMode": "none", "reduceOptions": last, "textMode": mode}
        case "timeseries":
            return {"legend": legend, "tooltip": {"mode": "multi", "sort": "desc"}}
        case "bargauge":
            return {"displayMode": "basic", "orientation": "horizontal", "reduceOptions": last, "valueMode": "color"}
        case "state-timeline":
            shown = {**legend, "showLegend": False}
            return {"alignValue": "left", "legend": shown, "mergeValues": True, "rowHeight": 0.85, "showValue": "auto"}
        case "heatmap":
            color = {"mode": "scheme", "scheme": "Oranges", "steps": 64}
            return {"calculate": False, "cellGap": 1, "color": color, "yAxis": {"unit": one["unit"]}}


def target(one, index, language):
    query, legend = one["queries"][index]
    kind = {"format": "heatmap"} if one["kind"] == "heatmap" else {}
    return {
        "datasource": DATASOURCE,
        "expr": query,
        "instant": bool(one.get("now")),
        "legendFormat": said(legend, language) or "__auto",
        "range": not one.get("now"),
        "refId": chr(ord("A") + index),
        **kind,
    }


def runbook(one, language):
    """The panel's page in the manual: the translation where there is one."""
    is_translated = language == "zh" and one["runbook"].startswith(TRANSLATED)
    return f"zh-CN/{one['runbook']}" if is_translated else one["runbook"]


def described(one, language):
    notes = [said(one["about"], language)] if "about" in one else []
    if one.get("of_nodes"):
        notes.append(
            said(
                (
                    "Requires metrics from the clients; see cluster/monitoring.md in the manual.",
                    "需要采集客户端指标，方法见手册中的 zh-CN/cluster/monitoring.md。",
                ),
                language,
            )
        )
    if "runbook" in one:
        notes.append(said(("Runbook: ", "处理方法："), language) + runbook(one, language))
    return "\n\n".join(notes)


def overrides(one, language):
    """The bar that says that there is nothing to list has no number."""
    if not one.get("has_none"):
        return []
    properties = [
        {"id": "displayName", "value": said(one["queries"][1][1], language)},
        {"id": "mappings", "value": mappings({0: (GREY, "–")}, language)},
    ]
    return [{"matcher": {"id": "byFrameRefID", "options": "B"}, "properties": properties}]


def drawn(one, number_, place, language):
    if one["kind"] == "text":
        return {"id": number_, "type": "text", "gridPos": place, "options": options(one, language), "transparent": True}
    no_data = said(one.get("nothing", NO_DATA), language)
    defaults = {
        "color": COLORS.get(one["kind"], {"mode": "thresholds"}),
        "custom": custom(one),
        "thresholds": {"mode": "absolute", "steps": steps(one.get("from_here"))},
        "unit": one.get("unit", "short"),
        "noValue": no_data,
        "mappings": mappings(one["words"], language) if "words" in one else [],
    }
    if one["kind"] in ("stat", "bargauge"):
        # Otherwise "no data" has the colour of the lowest threshold.
        result = {"color": ORANGE, "text": no_data}
        defaults["mappings"].append({"type": "special", "options": {"match": "null+nan", "result": result}})
    if one["kind"] == "bargauge":
        # Without it, Grafana leaves out the name of a single bar.
        defaults["displayName"] = one["queries"][0][1].replace("{{", "${__field.labels.").replace("}}", "}")
    return {
        "id": number_,
        "type": one["kind"],
        "title": said(one["title"], language),
        "description": described(one, language),
        "datasource": DATASOURCE,
        "gridPos": place,
        "fieldConfig": {"defaults": defaults, "overrides": overrides(one, language)},
        "options": options(one, language),
        "targets": [target(one, index, language) for index in range(len(one["queries"]))],
    }


def placed(panels):
    """From left to right, a new row where the next one does not fit."""
    x = y = tallest = 0
    for one in panels:
        width, height = one.get("width", 12), one.get("height", 8)
        if x + width > 24:
            x, y, tallest = 0, y + tallest, 0
        yield one, {"x": x, "y": y, "w": width, "h": height}
        x, tallest = x + width, max(tallest, height)


def variables(board, language):
    prometheus = {
        "name": "datasource",
        "label": "Prometheus",
        "type": "datasource",
        "query": "prometheus",
        "refresh": 1,
        "current": {},
    }
    chosen = [
        {
            "name": name,
            "label": said(label, language),
            "type": "query",
            "datasource": DATASOURCE,
            "query": {"query": query, "refId": name},
            "refresh": 2,
            "sort": 1,
            "multi": True,
            "includeAll": True,
            # Otherwise "All" spells out every name in every query.
            "allValue": ".*",
            "current": {"selected": True, "text": ["All"], "value": ["$__all"]},
        }
        for name, label, query in board.get("variables", [])
    ]
    return [prometheus, *chosen]


def dashboard(board, language):
    panels = [drawn(one, index + 1, place, language) for index, (one, place) in enumerate(placed(board["panels"]))]
    elections = {
        "name": said(("Elections", "选举"), language),
        "datasource": DATASOURCE,
        "enable": True,
        "expr": "max(changes(hsraft_raft_term[$__interval])) > 0",
        "iconColor": BLUE,
        "titleFormat": said(("New term", "新任期"), language),
    }
    return {
        "uid": f"hsraft-{board['name']}",
        "title": f"hsraft / {said(board['title'], language)}",
        "tags": ["hsraft"],
        "editable": True,
        "graphTooltip": 1,
        "schemaVersion": 39,
        "refresh": "30s",
        "time": {"from": "now-6h", "to": "now"},
        "timezone": "browser",
        "annotations": {"list": [elections]},
        "links": [{"type": "dashboards", "title": "hsraft", "tags": ["hsraft"], "keepTime": True}],
        "templating": {"list": variables(board, language)},
        "panels": panels,
    }


def files():
    for language in LANGUAGES:
        for board in BOARDS:
            path = HERE / "dashboards" / language / f"{board['name']}.json"
            yield path, json.dumps(dashboard(board, language), ensure_ascii=False, indent=1) + "\n"


# ---- What can go wrong. ----


def names_in_sources():
    """Every quoted word that a metric could be called, in the Rust sources."""
    found = set()
    folders = [folder for folder in SOURCES.iterdir() if (folder / "Cargo.toml").exists()]
    for folder in folders:
        for file in folder.rglob("*.rs"):
            found.update(re.findall(r'"([a-z][a-z0-9_]*_[a-z0-9_]+)"', file.read_text(encoding="utf-8")))
    return found


def metrics_of(query):
    """Names in a query that are neither functions, labels nor words of the language."""
    bare = re.sub(r"\{[^}]*\}|\[[^\]]*\]", "", query)
    bare = re.sub(r"\b(by|on|without|ignoring|group_left|group_right)\s*\([^)]*\)", "", bare)
    words = re.findall(r"[A-Za-z_][A-Za-z0-9_:]*(?!\w*\s*\()", bare)
    return set(words) - {"and", "or", "unless", "bool", "offset"}


def anchors(page):
    """As Markdown makes them of headings."""
    page = re.sub(r"^```.*?^```", "", page, flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+\s+(.*)$", page, flags=re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-") for heading in headings}


def wrong(metrics):
    for board in BOARDS:
        for one in board["panels"]:
            where = f"{board['name']}: {one['title'][0]}"
            for query, _ in one["queries"]:
                measured = metrics_of(query)
                if not measured:
                    yield f"{where}: measures nothing: {query}"
                for metric in sorted(measured - OTHERS):
                    if re.sub(r"_bucket$", "", metric) not in metrics:
                        yield f"{where}: uses {metric}, which no member exports"
            for link in sorted({runbook(one, language) for language in LANGUAGES if "runbook" in one}):
                page, _, section = link.partition("#")
                if not (DOCS / page).exists():
                    yield f"{where}: docs/{page} does not exist"
                elif section and section not in anchors((DOCS / page).read_text(encoding="utf-8")):
                    yield f"{where}: docs/{page} has no section {section}"
    for path, text_ in files():
        if not path.exists() or path.read_text(encoding="utf-8") != text_:
            yield f"{path.relative_to(SOURCES)} is out of date: run {Path(__file__).relative_to(SOURCES)}"


def as_asked(query, user=".*"):
    """As Grafana sends it."""
    values = {"$__rate_interval": "1m", "$__interval": "1m", "$__range": "15m", "$node": ".*", "$user": user}
    for name, value in values.items():
        query = query.replace(name, value)
    return query


def misspelt():
    """What Prometheus' own tool finds wrong, where it is installed (Debian: prometheus)."""
    if not shutil.which("promtool"):
        return
    queries = [query for board in BOARDS for one in board["panels"] for query, _ in one["queries"]]
    rules = [{"record": f"query:{index}", "expr": as_asked(query)} for index, query in enumerate(queries)]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        # JSON is YAML.
        json.dump({"groups": [{"name": "boards", "rules": rules}]}, file)
        file.flush()
        told = subprocess.run(["promtool", "check", "rules", file.name], capture_output=True, text=True, check=False)
    if told.returncode != 0:
        yield told.stdout + told.stderr


def queries_of(title):
    return next(one["queries"] for board in BOARDS for one in board["panels"] if one["title"][0] == title)


def replay(recording, moment, shown):
    """A test for promtool: what panels show at a moment of a recorded outage. `shown`: query and values by labels."""
    series, expectations = (RECORDED / f"{recording}.yml").read_text(encoding="utf-8").split("    promql_expr_test:\n")
    at = re.search(rf"# {re.escape(moment)}\n +- eval_time: (\w+)", expectations)[1]
    tests = [
        {"expr": query, "eval_time": at, "exp_samples": [{"labels": key, "value": value} for key, value in rows.items()]}
        for query, rows in shown
    ]
    return f"{series[series.index('evaluation_interval:') :]}    promql_expr_test: {json.dumps(tests)}\n"


def replays():
    def shown(title, rows, index=0, user=".*"):
        return as_asked(queries_of(title)[index][0], user), rows

    def by(label, **values):
        return {f'{{{label}="{name}"}}': value for name, value in values.items()}

    queries = [query for board in BOARDS for one in board["panels"] for query, _ in one["queries"]]
    nothing = [{"expr": as_asked(query), "eval_time": "5m"} for query in queries]
    yield "without any data", json.dumps({"tests": [{"interval": "1m", "promql_expr_test": nothing}]})
    for recording, moment, can_commit, may_fail, members in (
        ("two-down", "healthy", 1, 1, by("member", hs1=3, hs2=2, hs3=2)),
        ("two-down", "two members down", 0, -1, by("member", hs1=0, hs2=0, hs3=1)),
        ("partition", "full partition", 0, -1, by("member", hs1=1, hs2=1, hs3=1)),
    ):
        panels = [
            shown("Accepting writes", {"{}": can_commit}),
            shown("Failures tolerated", {"{}": may_fail}),
            shown("Members", members),
            shown("Leader", by("member", hs1=1) if can_commit else {}),
        ]
        if not can_commit:
            panels += [shown("Offline nodes: time since last seen", {}, index=1)]
        yield f"{recording}, {moment}", replay(recording, moment, panels)
    panels = [shown("Offline nodes: time since last seen", {"{}": 0}, index=1), shown("Failures tolerated", {"{}": 0})]
    yield "one-down, one member down", replay("one-down", "one member down", panels)
    panels = [
        shown("Node status", by("name", c1=0, c2=0, c3=1)),
        shown("Node status", by("name", c2=0, c3=1), user="alice"),
        shown("Offline nodes: time since last seen", {}, index=1),
    ]
    yield "one-down, nodes offline", replay("one-down", "two nodes offline, a key expires in six days", panels)


def misleading():
    """Panels that show something without data, or the wrong thing during the outages that were recorded."""
    if not shutil.which("promtool"):
        return
    for name, test in replays():
        with tempfile.NamedTemporaryFile("w", suffix=".yml", encoding="utf-8") as file:
            file.write(test)
            file.flush()
            told = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True, check=False)
        if told.returncode != 0:
            yield f"{name}: {told.stdout}{told.stderr}"


def answer(url, query):
    """The series that Prometheus has for it now."""
    query = as_asked(query)
    request = f"{url.rstrip('/')}/api/v1/query?{urllib.parse.urlencode({'query': query})}"
    with urllib.request.urlopen(request, timeout=30) as reply:
        series = json.load(reply)["data"]["result"]
    return [one for one in series if one["value"][1] != "NaN"]


def ask(url):
    asked = silent = zero = 0
    for board in BOARDS:
        for one in board["panels"]:
            # Such a panel has an answer if one of its two queries has.
            queries = [query for query, _ in one["queries"]]
            for query in [" or ".join(f"({query})" for query in queries)] if one.get("has_none") else queries:
                asked += 1
                if not answer(url, query):
                    silent += 1
                    print(f"{board['name']}: {one['title'][0]}: no data for {query}")
                elif OR_ZERO in query and not answer(url, query.partition(OR_ZERO)[0]):
                    zero += 1
                    print(f"{board['name']}: {one['title'][0]}: shows 0, because nothing was counted yet")
    print(f"{asked} queries: {asked - silent - zero} returned data, {zero} returned 0, {silent} returned nothing")
    return silent == 0


def main(words):
    match words:
        case []:
            for path, text_ in files():
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text_, encoding="utf-8")
            return True
        case ["--check"]:
            found = [*wrong(names_in_sources()), *misspelt(), *misleading()]
            print("\n".join(found) or f"{len(BOARDS)} dashboards in {len(LANGUAGES)} languages are up to date")
            return not found
        case ["--ask", url]:
            try:
                return ask(url)
            except (OSError, ValueError) as error:
                sys.exit(f"cannot query Prometheus at {url}: {error}")
        case _:
            print(__doc__, file=sys.stderr)
            return False


if __name__ == "__main__":
    sys.exit(0 if main(sys.argv[1:]) else 1)
