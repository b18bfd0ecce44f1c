#!/usr/bin/env python3
"""The boards for Grafana, from one description in two languages.

boards.py                writes dashboards/en and dashboards/zh
boards.py --check        fails when a file is behind the description, a query names what no member tells, or a panel
                         shows the wrong thing during a recorded outage
boards.py --ask URL      asks a Prometheus all queries and lists those without an answer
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

# What others than hsraft tell: Prometheus itself, and tailscaled on the nodes (README.md says how to collect it).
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
NO_DATA = ("no data", "无数据")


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


YES_NO = {1: (GREEN, ("yes", "是")), 0: (RED, ("no", "否"))}

OVERVIEW = dict(
    name="overview",
    title=("Overview", "总览"),
    panels=[
        number(("Nodes online", "在线节点"), current("headscale_connected_nodes")),
        number(("Nodes offline", "离线节点"), current("(hsraft_nodes - headscale_connected_nodes)")),
        number(("Expired keys", "密钥已过期的节点"), current("hsraft_nodes_expired"), from_here={1: YELLOW}),
        number(
            ("Members that answer", "有响应的成员"),
            'sum(up{job="hsraft"})',
            from_here={0: RED, 1: GREY},
            runbook="bad-days.md#a-member-is-gone",
        ),
        number(
            ("Changes are taken", "可写入"),
            or_zero("max(hsraft_cluster_can_commit) * (1 - max(hsraft_changes_halted))", 'up{job="hsraft"}'),
            words=YES_NO,
            runbook="bad-days.md#no-majority",
        ),
        number(
            ("Alerts", "告警"),
            or_zero('count(ALERTS{alertname=~"Hsraft.+", alertstate="firing"})', "hsraft:rules_loaded"),
            from_here={0: GREEN, 1: RED},
            runbook="monitoring.md#rules-that-wake-somebody",
        ),
        lines(
            ("Nodes", "节点数"),
            [(current("headscale_connected_nodes"), ("online", "在线")), (current("hsraft_nodes"), ("all", "全部"))],
        ),
        lines(("Clients by member", "各成员的客户端"), [(by_member("hsraft_map_sessions_open"), "{{member}}")], stacked=True),
        lines(
            ("Requests to the API", "API 请求"),
            [(f"sum by (status) ({rate('headscale_api_requests_total')})", "{{status}}")],
            unit="reqps",
            stacked=True,
        ),
        lines(
            ("Time until the API answers", "API 响应时间"),
            [
                (quantile(0.5, "headscale_api_request_duration_seconds"), ("half of them", "50%")),
                (quantile(0.99, "headscale_api_request_duration_seconds"), ("99 of 100", "99%")),
            ],
            unit="s",
        ),
        lines(
            ("Busiest paths of the API", "最繁忙的 API 路径"),
            [(f"topk(10, sum by (method, path) ({rate('headscale_api_requests_total')}))", "{{method}} {{path}}")],
            unit="reqps",
        ),
        lines(
            ("Changes", "写入"),
            [
                (f"max({rate('hsraft_raft_applied_entries_total')})", ("log entries", "日志条目")),
                (f"sum({rate('headscale_db_errors_total')})", ("not answered in time", "未及时应答")),
            ],
            unit="ops",
            runbook="monitoring.md#changes-fail",
        ),
        lines(
            ("Sync of the log, 99 of 100: what a database query is elsewhere", "日志落盘时间 99%（相当于数据库查询）"),
            [(quantile(0.99, "headscale_db_query_duration_seconds", "member, "), "{{member}}")],
            unit="s",
            runbook="clients-and-proxies.md#when-the-leaders-disk-is-slow",
        ),
        lines(
            ("What clients are told", "下发给客户端的网络映射"),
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
        number(("Clients at home here", "以此为主中继的客户端"), "sum(derp_home_connections)"),
        number(("Relayed", "中继流量"), f"sum({rate('derp_bytes_sent_total')})", unit="Bps"),
        number(
            ("Packets dropped", "丢弃的数据包"),
            or_zero(f"sum({rate('derp_packets_dropped')})"),
            unit="pps",
        ),
        number(
            ("Connections refused", "拒绝的连接"),
            or_zero(f"sum({rate('derp_refused')})"),
            unit="ops",
            runbook="monitoring.md#a-relay-is-left-out",
        ),
        number(
            ("Relays left out", "已摘除的中继"),
            current("hsraft_members_silent"),
            from_here={0: GREEN, 1: RED},
            runbook="monitoring.md#a-relay-is-left-out",
        ),
        lines(("Connections by relay", "各中继的连接数"), [(by_member("derp_connections"), "{{member}}")], stacked=True),
        bars(("Where clients are at home", "客户端的主中继分布"), by_member("derp_home_connections"), "{{member}}"),
        lines(("Sent by relay", "各中继发送"), [(by_member(rate("derp_bytes_sent_total")), "{{member}}")], unit="Bps"),
        lines(
            ("Received by relay", "各中继接收"),
            [(by_member(rate("derp_bytes_received_total")), "{{member}}")],
            unit="Bps",
        ),
        lines(
            ("Packets received, by kind", "收到的数据包（按类型）"),
            [(or_zero(f"sum by (kind) ({rate('derp_packets_received_kind')})"), "{{kind}}")],
            unit="pps",
            about=(
                "disco: how nodes look for a direct path. Much of the other kind means that nodes do not find one.",
                "disco：节点寻找直连路径的报文。其他类型多，说明节点没有直连。",
            ),
        ),
        lines(
            ("Packets dropped, by reason", "丢弃的数据包（按原因）"),
            [(or_zero(f"sum by (reason) ({rate('derp_packets_dropped')})"), "{{reason}}")],
            unit="pps",
        ),
        lines(
            ("Connections that ended, by reason", "结束的连接（按原因）"),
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
            ("Latency to the home relay, as clients report it", "客户端上报的归属中继延迟"),
            [(f"sum by (le) ({rate('hsraft_derp_latency_seconds_bucket')})", "{{le}}")],
            unit="s",
        ),
        lines(
            ("Share of the nodes' traffic that is relayed", "节点流量中经中继的比例"),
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
            ("Who is online", "节点在线状态"),
            by_node("headscale_nodes_online"),
            "{{name}}",
            {1: (GREEN, ("online", "在线")), 0: (RED, ("offline", "离线"))},
            width=24,
            height=12,
        ),
        bars(
            ("Offline nodes, last seen ago", "离线节点：距上次在线"),
            f"sort_desc(time() - {by_node('headscale_nodes_last_seen_timestamp')}"
            " and on (name) headscale_nodes_online == 0)",
            "{{name}}",
            unit="dtdurations",
            from_here={0: RED},
            none=("all are online", "全部在线"),
            found=by_node("headscale_nodes_online") + " == 0",
        ),
        bars(
            ("Keys end in", "密钥剩余有效期"),
            f"bottomk(20, {by_node('headscale_nodes_expiry_timestamp')} - time())",
            "{{name}}",
            unit="dtdurations",
            from_here={0: RED, 7 * 86400: YELLOW, 30 * 86400: GREEN},
            none=("none ends", "均不过期"),
        ),
        bars(
            ("Versions of the clients", "客户端版本"),
            f"sort_desc(count by (version) (max by (id, version) ({CHOSEN})))",
            "{{version}}",
            width=8,
        ),
        bars(
            ("Systems", "操作系统"),
            f"sort_desc(count by (os) (max by (id, os) ({CHOSEN})))",
            "{{os}}",
            width=8,
        ),
        bars(
            ("Routes that wait for approval", "待批准的路由"),
            f"{by_node('headscale_nodes_available_routes')}"
            f" - {by_node('headscale_nodes_approved_routes')} > 0",
            "{{name}}",
            width=8,
            from_here={1: YELLOW},
            none=("none", "无"),
            runbook="nodes.md#routers-that-are-away",
        ),
        bars(
            ("What machines find wrong with themselves", "节点自报的问题"),
            f"topk(20, {by_node('hsraft_node_warnings')})",
            "{{name}}",
            width=24,
            from_here={1: YELLOW},
            runbook="nodes.md#what-a-machine-finds-wrong-with-itself",
        ),
        lines(
            ("Received by nodes", "节点接收流量"),
            [(f"topk(10, sum by (hostname) ({of_chosen_hosts(rate('tailscaled_inbound_bytes_total'))}))", "{{hostname}}")],
            unit="Bps",
            of_nodes=True,
        ),
        lines(
            ("Sent by nodes", "节点发送流量"),
            [(f"topk(10, sum by (hostname) ({of_chosen_hosts(rate('tailscaled_outbound_bytes_total'))}))", "{{hostname}}")],
            unit="Bps",
            of_nodes=True,
        ),
        lines(
            ("Ways that packets take", "数据路径（直连或中继）"),
            [(f"sum by (path) ({of_chosen_hosts(rate('tailscaled_outbound_bytes_total'))})", "{{path}}")],
            unit="Bps",
            stacked=True,
            of_nodes=True,
        ),
        lines(
            ("Warnings of the clients", "客户端健康告警"),
            [(f"sum by (hostname) ({of_chosen_hosts('tailscaled_health_messages')})", "{{hostname}}")],
            of_nodes=True,
        ),
    ],
)

ACCESS = dict(
    name="access",
    title=("Who reached whom, who was refused", "访问审计"),
    panels=[
        text(
            (
                "**What can be known.** Nodes speak to each other directly, and no server sees that. The cluster knows whom it"
                " refused itself: logins, keys, connections to relays. Each node counts what it sent, what it received and what"
                " the policy made it refuse, but not from whom. So these boards say *where* somebody was refused; *why* says"
                " `hsraft policy why laptop web1:443`, *who changed the policy* `hsraft audit tail`.",
                "**能看到什么。** 节点之间直接通信，服务器看不到。集群知道自己拒绝了谁：登录、密钥、中继连接。每个节点统计自己收发的流量"
                "和被策略拒绝的数据包，但不记录对方是谁。因此本页回答“在哪里被拒绝”；“为什么”请用"
                " `hsraft policy why laptop web1:443`，“谁改了策略”请用 `hsraft audit tail`。",
            ),
            width=24,
            height=4,
        ),
        lines(
            ("Registrations of nodes", "节点注册"),
            [(f"sum by (result) ({rate('hsraft_registrations_total')})", "{{result}}")],
            unit="ops",
        ),
        lines(
            ("Requests to the API that were refused", "被拒绝的 API 请求"),
            [
                (
                    or_zero(
                        "sum by (status, path) (" + rate("headscale_api_requests_total", 'status=~"401|403|429"') + ")"
                    ),
                    "{{status}} {{path}}",
                )
            ],
            unit="reqps",
            runbook="monitoring.md#keys-are-guessed",
        ),
        lines(
            ("Clients that proved nothing", "未通过握手的客户端"),
            [
                (
                    or_zero("sum by (result) (" + rate("hsraft_noise_handshakes_total", 'result!="ok"') + ")"),
                    "{{result}}",
                )
            ],
            unit="ops",
            runbook="monitoring.md#clients-are-turned-away",
        ),
        lines(
            ("Connections closed by a limit", "因超限被关闭的连接"),
            [(or_zero(f"sum by (reason) ({rate('hsraft_client_connections_refused_total')})"), "{{reason}}")],
            unit="ops",
            runbook="monitoring.md#clients-are-turned-away",
        ),
        lines(
            ("Connections refused by relays", "中继拒绝的连接"),
            [(or_zero(f"sum by (reason) ({rate('derp_refused')})"), "{{reason}}")],
            unit="ops",
            runbook="monitoring.md#a-relay-is-left-out",
        ),
        lines(
            ("SSH connections that had to be checked", "需要确认的 SSH 连接"),
            [(or_zero("sum by (status) (" + rate("hsraft_machine_requests_total", 'path="ssh"') + ")"), "{{status}}")],
            unit="ops",
            about=("Who waits: hsraft ssh list", "等待确认的连接：hsraft ssh list"),
        ),
        lines(
            ("Refused by the policy, at the node that was called", "被策略拒绝（在被访问的节点上）"),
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
            runbook="policy.md#changing-the-policy",
        ),
        lines(
            # Never because of the policy: only the receiver applies it.
            ("Dropped at the node that called, by reason", "发起访问的节点丢弃的数据包（按原因）"),
            [(or_zero(f"sum by (reason) ({rate('tailscaled_outbound_dropped_packets_total')})", NODES_ANSWER), "{{reason}}")],
            unit="pps",
            of_nodes=True,
        ),
        lines(
            ("Unusual? The last hour against the last day", "异常？最近一小时与最近一天之比"),
            [
                (
                    "sum(rate(headscale_api_requests_total[1h])) / sum(rate(headscale_api_requests_total[1d]))",
                    ("requests to the API", "API 请求"),
                ),
                (
                    "sum(rate(hsraft_noise_handshakes_total[1h])) / sum(rate(hsraft_noise_handshakes_total[1d]))",
                    ("handshakes of clients", "客户端握手"),
                ),
            ],
            about=("1: as always.", "1 表示与平时相同。"),
        ),
        bars(
            ("Nodes that sent most", "发送最多的节点"),
            "topk(10, sum by (hostname) (increase(tailscaled_outbound_bytes_total[$__range])))",
            "{{hostname}}",
            unit="bytes",
            of_nodes=True,
        ),
        bars(
            ("How many others a node may see", "节点可见的其他节点数"),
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
            ("Leader", "领导者"),
            [("max by (member) (hsraft_raft_is_leader) == 1", "{{member}}")],
            by_name=True,
            nothing=("none known", "未知"),
            runbook="bad-days.md#no-majority",
        ),
        number(
            ("Members that may still fail", "还可失去的成员"),
            "max(hsraft_cluster_failures_tolerated)",
            words={-1: (RED, ("no majority", "失去多数"))},
            from_here={-1: RED, 0: YELLOW, 1: GREEN},
            runbook="bad-days.md#a-member-is-gone",
        ),
        number(
            ("Slowest member behind", "最慢成员落后条目"),
            current("hsraft_raft_lag_max"),
            from_here={0: GREEN, 1000: RED},
            runbook="monitoring.md#a-member-lags",
        ),
        number(
            ("In no backup yet", "尚未备份的时长"),
            current("hsraft_backup_rpo_seconds"),
            unit="s",
            words={-1: (RED, ("no backup", "没有备份"))},
            from_here={-1: RED, 0: GREEN, 60: RED},
            runbook="backup-and-disaster.md#now-and-then",
        ),
        number(
            ("Least free disk", "最小剩余磁盘"),
            "min(hsraft_disk_free_bytes)",
            unit="bytes",
            from_here={0: RED, 1 << 30: YELLOW, 10 << 30: GREEN},
            runbook="backup-and-disaster.md#a-disk-is-full",
        ),
        number(
            ("Elections", "选举次数"),
            "max(changes(hsraft_raft_term[$__range]))",
            now=True,
            runbook="monitoring.md#leaders-change-often",
        ),
        states(
            ("Members", "成员"),
            "max by (member) (1 + hsraft_cluster_can_commit + hsraft_raft_is_leader)"
            ' or max by (member) (up{job="hsraft"})',
            "{{member}}",
            {
                3: (BLUE, ("leads", "领导者")),
                2: (GREEN, ("follows", "跟随者")),
                1: (ORANGE, ("has no quorum", "失去多数")),
                0: (RED, ("does not answer", "无响应")),
            },
            width=24,
            height=5,
        ),
        lines(
            ("Changes proposed", "提交的写入"),
            [
                (by_member(rate("hsraft_raft_proposals_total")), "{{member}}"),
                (f"sum({rate('hsraft_raft_proposal_failures_total')})", ("not answered in time", "未及时应答")),
            ],
            unit="ops",
            runbook="monitoring.md#changes-fail",
        ),
        lines(
            ("Sync of the log, 99 of 100", "日志落盘时间 99%"),
            [(quantile(0.99, "hsraft_raft_sync_seconds", "member, "), "{{member}}")],
            unit="s",
            runbook="clients-and-proxies.md#when-the-leaders-disk-is-slow",
        ),
        lines(
            ("Entries the slowest member is behind", "最慢成员落后条目"),
            current("hsraft_raft_lag_max"),
            runbook="monitoring.md#a-member-lags",
        ),
        lines(
            ("Elections, and leads given away because of a slow disk", "任期，以及因磁盘慢而让出的领导权"),
            [
                ("max(hsraft_raft_term)", ("term", "任期")),
                ("sum(hsraft_raft_stepped_aside_total)", ("given away", "让出")),
            ],
            runbook="monitoring.md#leaders-change-often",
        ),
        lines(
            ("Age of the backups", "备份时效"),
            [
                (current("hsraft_backup_rpo_seconds"), ("oldest write in none", "最早的未备份写入")),
                (current("hsraft_backup_full_age_seconds"), ("newest full", "最新完整备份")),
                (current("hsraft_backup_verified_age_seconds"), ("last restored on trial", "最近一次试恢复")),
            ],
            unit="s",
            about=("-1: never.", "-1 表示从未。"),
            runbook="backup-and-disaster.md#now-and-then",
        ),
        lines(
            ("Free disk", "剩余磁盘"),
            [(by_member("hsraft_disk_free_bytes"), "{{member}}")],
            unit="bytes",
            runbook="backup-and-disaster.md#a-disk-is-full",
        ),
        lines(
            ("Clocks behind most others'", "时钟偏差（落后于多数成员）"),
            [(by_member("hsraft_clock_behind_milliseconds"), "{{member}}")],
            unit="ms",
            runbook="monitoring.md#a-clock-is-off",
        ),
        number(
            ("Certificates end in", "证书剩余有效期"),
            [
                ("min(hsraft_member_certificate_seconds_left)", ("members'", "成员")),
                ("min(hsraft_authority_seconds_left)", ("their authority", "成员的 CA")),
                ("min(hsraft_client_certificate_seconds_left)", ("for clients", "面向客户端")),
            ],
            unit="dtdurations",
            words={-1: (GREY, ("plain HTTP", "明文 HTTP"))},
            from_here={-1: GREY, 0: RED, 7 * 86400: GREEN},
            width=12,
            height=8,
            runbook="monitoring.md#the-certificate-for-clients-ends",
        ),
        number(
            ("Must be zero", "必须为零"),
            [
                ("max(hsraft_state_hash_mismatches)", ("states that differ", "状态不一致")),
                (
                    or_zero('sum(last_over_time(hsraft_quarantined[1d]) and on (instance) up{job="hsraft"}) > 0'),
                    ("members quarantined", "已隔离的成员"),
                ),
                ("max(hsraft_disk_short)", ("disks almost full", "磁盘将满")),
                ("max(hsraft_backup_failing)", ("backup fails", "备份失败")),
                (or_zero("sum(hsraft_task_panics_total)"), ("faults of the program", "程序故障")),
            ],
            from_here={0: GREEN, 1: RED},
            width=12,
            height=8,
            runbook="bad-days.md#a-member-does-not-start",
        ),
        number(
            ("Feature level, and what all programs can do", "功能级别，及所有程序可达级别"),
            [
                (current("hsraft_feature_level"), ("now", "当前")),
                (current("hsraft_feature_level_possible"), ("possible", "可达")),
            ],
            width=12,
            runbook="upgrade.md#the-end-of-it",
        ),
        bars(
            ("Disk read through and whole, ago", "距上次完整校验磁盘"),
            'time() - max by (member) (hsraft_scrub_timestamp_seconds > 0)',
            "{{member}}",
            unit="dtdurations",
            height=4,
            none=("not since they were made", "尚未校验"),
            source=MEMBERS_ANSWER,
            runbook="backup-and-disaster.md#a-member-is-quarantined",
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


def described(one, language):
    notes = [said(one["about"], language)] if "about" in one else []
    if one.get("of_nodes"):
        notes.append(
            said(
                (
                    "From the nodes' own metrics: README.md beside these boards says how Prometheus gets them.",
                    "数据来自节点自身的指标，采集方法见本目录的 README.md。",
                ),
                language,
            )
        )
    if "runbook" in one:
        notes.append(said(("Runbook: ", "运维手册："), language) + one["runbook"])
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
        "titleFormat": said(("another term", "新任期"), language),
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
                        yield f"{where}: asks for {metric}, which no member tells"
            if "runbook" in one:
                page, section = one["runbook"].split("#")
                if section not in anchors((HERE.parent / "runbooks" / page).read_text(encoding="utf-8")):
                    yield f"{where}: {page} has no section {section}"
    for path, text_ in files():
        if not path.exists() or path.read_text(encoding="utf-8") != text_:
            yield f"{path.relative_to(SOURCES)} is behind its description: run {Path(__file__).relative_to(SOURCES)}"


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
            shown("Changes are taken", {"{}": can_commit}),
            shown("Members that may still fail", {"{}": may_fail}),
            shown("Members", members),
            shown("Leader", by("member", hs1=1) if can_commit else {}),
        ]
        if not can_commit:
            panels += [shown("Offline nodes, last seen ago", {}, index=1)]
        yield f"{recording}, {moment}", replay(recording, moment, panels)
    panels = [shown("Offline nodes, last seen ago", {"{}": 0}, index=1), shown("Members that may still fail", {"{}": 0})]
    yield "one-down, one member down", replay("one-down", "one member down", panels)
    panels = [
        shown("Who is online", by("name", c1=0, c2=0, c3=1)),
        shown("Who is online", by("name", c2=0, c3=1), user="alice"),
        shown("Offline nodes, last seen ago", {}, index=1),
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
                    print(f"{board['name']}: {one['title'][0]}: nothing for {query}")
                elif OR_ZERO in query and not answer(url, query.partition(OR_ZERO)[0]):
                    zero += 1
                    print(f"{board['name']}: {one['title'][0]}: shows 0, because nothing was counted yet")
    print(f"{asked} queries: {asked - silent - zero} answered with data, {zero} with 0, {silent} not at all")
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
            print("\n".join(found) or f"{len(BOARDS)} boards in {len(LANGUAGES)} languages are as described")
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
