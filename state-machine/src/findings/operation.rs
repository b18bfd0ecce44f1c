//! Findings about certificates, backups, configuration, relays, and the way that clients take to the members.

super::declare! {
    Certificates {
        Degraded server_certificate_expired[member](time) cause "tls" =>
            "the certificate that {member} serves to clients has expired^ ({time}), so clients cannot use its relay, and \
             browsers cannot log in; replace it, and see: hsraft cluster cert status",
            "{member} 提供给客户端的证书已过期^（{time}），客户端无法使用其中继，浏览器也无法登录。请更换证书，并查看：hsraft cluster cert status";
        Degraded server_certificate_not_yet_valid[member](time) cause "tls" =>
            "the certificate that {member} serves to clients is not valid yet^ (from {time}), so clients cannot use its \
             relay; check the clock of its issuer, and see: hsraft cluster cert status",
            "{member} 提供给客户端的证书尚未生效^（{time} 起有效），客户端无法使用其中继。请检查签发方的时钟，并查看：hsraft cluster cert status";
        Outage server_certificate_missing[member]() after 120 s =>
            "{member} has no server certificate yet^, so clients cannot use its relay; see: hsraft cluster cert status",
            "{member} 还没有服务器证书^，客户端无法使用其中继。请查看：hsraft cluster cert status";
        Warning server_certificate_name[member](names, host) =>
            "the certificate that {member} serves to clients is not for {host}^, but for {names}, so clients that connect \
             directly reject it; replace it, unless a proxy has the right one",
            "{member} 提供给客户端的证书不适用于 {host}^，而是签发给 {names} 的，直接连接的客户端会拒绝它。除非代理上有正确的证书，否则请更换";
        Warning server_certificate_expiring[member](days) =>
            "the certificate that {member} serves to clients expires in {days#day}^ and has not been renewed; see: hsraft \
             cluster cert status",
            "{member} 提供给客户端的证书将在 {days} 天后过期^，且尚未续期。请查看：hsraft cluster cert status";
        Warning certificate_files_invalid[member](error) =>
            "{member} cannot load its new certificate files^ and still uses the previous ones: {error}",
            "{member} 无法加载新的证书文件^，仍在使用之前的证书：{error}";
        Warning certificate_order_failed[name](failures, error, time, sooner) =>
            "obtaining the certificate for {name} failed^ {failures#time} in a row: {error}; next attempt at \
             {time}{sooner?, or {sooner}}",
            "申请 {name} 的证书失败^，已连续 {failures} 次：{error}。下次尝试时间为 {time}{sooner?；原因消除后可能提前}";
        Warning certificate_request_failing(error) =>
            "requesting the server certificate is failing on {members}^: {error}",
            "{members} 请求服务器证书失败^：{error}";
        Warning renewal_information_failing(error) after 600 s =>
            "asking the ACME server for renewal information is failing on {members}^: {error}",
            "{members} 向 ACME 服务器查询续期信息失败^：{error}";
        Outage self_signed_certificate_failing(error) =>
            "the self-signed certificate is failing on {members}^: {error}",
            "{members} 的自签名证书出错^：{error}";
        Outage dns_update_failing(error) =>
            "the DNS update for tailscale cert is failing on {members}^: {error}",
            "{members} 为 tailscale cert 更新 DNS 失败^：{error}";
        Outage dns_propagation_failing(error) =>
            "waiting for name servers for tailscale cert is failing on {members}^: {error}",
            "{members} 等待域名服务器同步 tailscale cert 的记录失败^：{error}";
        Warning member_certificate_expiring[member](days) =>
            "the member certificate of {member} expires in {days#day}^ and has not been renewed; check the member's log, \
             then run: hsraft cluster cert renew {member}",
            "{member} 的成员证书将在 {days} 天后过期^，且尚未续期。请查看该成员的日志，然后运行：hsraft cluster cert renew {member}";
        Warning ca_rotation_waiting(names) after 120 s =>
            "the CA rotation is waiting for {names}^; start the members that are down, or remove them with: hsraft member remove",
            "CA 轮换正在等待 {names}^。请启动已停机的成员，或将其移除：hsraft member remove";
    }
    Backups {
        Warning no_backups() after 600 s =>
            "no member writes backups^, so all data is lost if all members are lost; set cluster.backup_dir or cluster.backup_url",
            "没有成员写备份^，所有成员丢失时数据将全部丢失。请设置 cluster.backup_dir 或 cluster.backup_url";
        Warning backup_failing[member](error) after 60 s error BACKUP_BEHIND =>
            "backups are failing on {member}^: {error}",
            "{member} 写备份失败^：{error}";
        Warning backup_behind(seconds) after 30 s error BACKUP_BEHIND =>
            "no backup for {seconds} s^: the writes since then would be lost if all members were lost",
            "已有 {seconds} 秒没有备份^。如果所有成员丢失，此后的写入都会丢失";
        Warning backup_damaged[place](error) error BACKUP_DAMAGED =>
            "the test restore of the backup failed^: {error}; a new full backup will be written; check it with: hsraft \
             backup verify {place}",
            "备份的试恢复失败^：{error}。将重新写一份完整备份。请检查：hsraft backup verify {place}";
        Warning backup_pruning_failing[place](error) =>
            "old backups cannot be deleted^, so {place} keeps growing: {error}; new backups are still being written",
            "无法删除旧备份^，{place} 会持续增长：{error}。新备份仍在写入";
        Warning backup_dated_ahead[place](time) =>
            "a backup in {place} is dated {time}^, so a clock was wrong; it does not count as recent, and newer backups will \
             displace it",
            "{place} 中有一份备份的日期是 {time}^，说明曾有时钟出错。它不算作最近的备份，之后的备份会取代它";
        Warning no_recovery_key() after 600 s =>
            "there is no recovery key^, so only a member's sealing.key file can decrypt a backup; run: hsraft key recovery create",
            "没有恢复密钥^，只有成员的 sealing.key 文件能解密备份。请运行：hsraft key recovery create";
        Warning recovery_key_unconfirmed() after 600 s =>
            "the recovery key has not been confirmed^; store it in a safe place, then run: hsraft key recovery confirm",
            "恢复密钥尚未确认^。请将其保存到安全的地方，然后运行：hsraft key recovery confirm";
        Warning restored_with_old_keys(time) =>
            "the cluster was restored at {time} with its earlier sealing, recovery and token keys^, which former members have \
             too; repeat any revocations that the restore undid, then run: hsraft key rotate --sealing-key",
            "集群于 {time} 恢复，仍使用原来的封存密钥、恢复密钥和令牌密钥^，以前的成员也持有这些密钥。请重做被恢复撤销的吊销操作，\
             然后运行：hsraft key rotate --sealing-key";
    }
    Configuration {
        Warning edit_not_applied[key](reason) =>
            "{members}: not applied: {key}^: {reason}",
            "{members} 上对 {key} 的修改未生效^：{reason}";
        Warning file_invalid[error]() =>
            "{members}: not applied: {error}^; correct that, then run: hsraft settings reload",
            "{members} 的配置有错误，未生效：{error}^。请改正，然后运行：hsraft settings reload";
        Warning more_edits_not_applied(count) =>
            "{members}: {count#more edit} not applied^; see: hsraft settings reload --dry-run",
            "{members} 上另有 {count} 项修改未生效^。请查看：hsraft settings reload --dry-run";
        Outage stored_setting_unusable(error) =>
            "a stored setting cannot be used on {members}^: {error}; correct it with: hsraft settings set",
            "{members} 无法使用集群中保存的一项设置^：{error}。请用 hsraft settings set 修正";
        Warning file_overridden(keys) =>
            "the configuration file of {members} has keys that the cluster's settings replace^: {keys}; remove them from the \
             file, and use: hsraft settings set",
            "{members} 的配置文件中有已被集群设置取代的配置项^：{keys}。请将其从文件中删除，并改用 hsraft settings set";
        Warning file_differs[key]() =>
            "{members?{members}: }{key} differs from the cluster's value^, which stays in effect; update the file, or run on \
             this member: hsraft settings reload --overwrite {key}",
            "{members?{members} 上的 }{key} 与集群的值不同^，仍以集群的值为准。请更新文件，或在该成员上运行：hsraft settings reload --overwrite {key}";
        Warning extra_records_failing(error) =>
            "reading dns.extra_records_path is failing on {members}^: {error}",
            "{members} 读取 dns.extra_records_path 失败^：{error}";
        Outage webhook_failing(error) after 300 s =>
            "a webhook is failing on {members}^: {error}",
            "{members} 上的 Webhook 发送失败^：{error}";
        Warning audit_log_nearly_full() =>
            "the audit log is nearly full^, and will then discard changes before cluster.audit_retention has passed; export \
             it, and shorten the retention or raise cluster.audit_rows",
            "审计日志快满了^，届时未到 cluster.audit_retention 的记录也会被丢弃。请导出日志，并缩短保留时间或调高 cluster.audit_rows";
        Warning address_pool_nearly_full[pool](free) =>
            "the address pool {pool} is nearly full^ ({free} free); widen it, or delete unused nodes",
            "地址池 {pool} 快用完了^（剩余 {free} 个）。请扩大地址池，或删除不用的节点";
        Warning dns_alias_unresolved[alias](target) =>
            "the DNS alias {alias} does not resolve^: {target} is neither a node nor another entry in dns.extra_records",
            "DNS 别名 {alias} 无法解析^：{target} 既不是节点，也不是 dns.extra_records 中的其他条目";
        Warning dns_record_hides_node[node](id) =>
            "an entry in dns.extra_records has the same name as node {id} ({node}) and hides it^; rename one of them",
            "dns.extra_records 中有条目与节点 {id}（{node}）同名，遮蔽了该节点^。请重命名其中之一";
    }
    Clients {
        Outage proxy_drops_upgrade(address) after 0 s =>
            "a proxy in front of {members} drops the Upgrade header, so clients cannot connect through it^ (the last request \
             came from {address}); let it pass Upgrade and Connection, also with POST; see docs/cluster/load-balancers.md",
            "{members} 前面的代理丢弃了 Upgrade 头，客户端无法通过它连接^（最近的请求来自 {address}）。请让代理转发 Upgrade 和 Connection 头，\
             POST 请求也不例外；参见 docs/cluster/load-balancers.md";
        Outage client_expects_other_key(address) after 0 s =>
            "clients of {members} expect another server key^ (the last one came from {address}); restart tailscaled on them, \
             and check that all addresses of the server's name belong to this cluster",
            "{members} 的一些客户端期望的是另一个服务器密钥^（最近一个来自 {address}）。请重启这些客户端的 tailscaled，并确认服务器域名的所有地址都属于本集群";
        Outage client_too_old(address) after 0 s =>
            "clients of {members} are refused because they are too old^ (the last one came from {address}); update Tailscale \
             to 1.80 or later",
            "{members} 拒绝了版本过旧的客户端^（最近一个来自 {address}）。请将 Tailscale 升级到 1.80 或更高版本";
        Warning port_443_not_served(host) =>
            "clients of a plain HTTP URL reconnect only through port 443, which {members?is not served on {members}}{members!\
             this member does not serve}^, so one restart can disconnect them until tailscaled restarts; set \
             cluster.self_signed_certificate: true and cluster.extra_urls: [\"https://{host}\"], enable derp.server, and \
             open port 443; see docs/get-started/without-a-domain.md",
            "使用明文 HTTP URL 的客户端只通过 443 端口重连，但{members? {members} }{members!本成员}没有监听该端口^，一次重启就可能让它们掉线，\
             直到 tailscaled 重启。请设置 cluster.self_signed_certificate: true 和 cluster.extra_urls: [\"https://{host}\"]，\
             启用 derp.server，并放行 443 端口；参见 docs/get-started/without-a-domain.md";
        Outage login_url_not_served[url](nodes) =>
            "an earlier server URL is failing on {members}^: {url} is the login server of {nodes#node}; add it to \
             cluster.extra_urls, or see: hsraft cluster urls",
            "{members} 不再提供以前的服务器 URL^：{url} 仍是 {nodes} 个节点的登录服务器。请将其加入 cluster.extra_urls，或查看：hsraft cluster urls";
        Warning server_url_is_address[host](dial_plan, renews) =>
            "server_url is one address^: while {host} is down, no node can log in, {renews?the certificate is not renewed, \
             }and nodes cannot reconnect{dial_plan? after tailscaled restarts}; use a domain, or an address that can move (see \
             docs/get-started/without-a-domain.md)",
            "server_url 是单个地址^：{host} 停机期间，节点无法登录，{renews?证书无法续期，}{dial_plan?重启 tailscaled 后}也无法重连。\
             请使用域名或可漂移的地址（参见 docs/get-started/without-a-domain.md）";
        Warning old_url_is_address[host](nodes, dial_plan) =>
            "while {host} is down, {nodes#node} with the old URL cannot reconnect^{dial_plan? after tailscaled restarts}; see: \
             hsraft cluster urls",
            "{host} 停机期间，仍使用旧 URL 的 {nodes} 个节点{dial_plan?在 tailscaled 重启后}无法重连^。请查看：hsraft cluster urls";
        Warning member_address_unknown[member]() after 60 s =>
            "clients do not know the address of {member}^; set its cluster.client_addresses",
            "客户端不知道 {member} 的地址^。请设置它的 cluster.client_addresses";
        Warning delivery_delayed(delayed, online, names, seconds) after 150 s =>
            "{delayed} of {online} online nodes have not received recent changes^, because their member failed ({names}); \
             {seconds?they will within {seconds} s}{seconds!they are overdue, so check whether they are running}",
            "{online} 个在线节点中有 {delayed} 个尚未收到最近的变更^，因为它们所连的成员发生了故障（{names}）。\
             {seconds?它们会在 {seconds} 秒内收到}{seconds!已经超时，请检查它们是否在运行}";
        Warning source_throttled[source](activity) =>
            "{source} exceeds the limit for {activity}^, and is being throttled; if you do not know why, block the address, \
             expire the key or delete the node",
            "{source:term} 超出了“{activity:term}”的限额^，正被限流。如果原因不明，请封禁该地址、让密钥过期或删除该节点";
    }
    Relays {
        Outage no_relay() after 30 s =>
            "the DERP map has no relay^, so tailscale up does not finish on clients; set derp.server.enabled: true with an \
             https server_url or cluster.self_signed_certificate: true, add a relay host, or add a DERP map to derp.urls or \
             derp.paths",
            "DERP 映射中没有中继^，客户端的 tailscale up 无法完成。请在使用 https 的 server_url 或 cluster.self_signed_certificate: true \
             的同时设置 derp.server.enabled: true，或添加中继主机，或在 derp.urls 或 derp.paths 中添加 DERP 映射";
        Outage region_down[region](name) =>
            "external DERP region {region} ({name}) does not respond^, so clients use the other regions; start its relay, or \
             remove it from derp.paths or derp.urls",
            "外部 DERP 区域 {region}（{name}）没有响应^，客户端改用其他区域。请启动其中继，或将其从 derp.paths 或 derp.urls 中移除";
        Outage derp_map_failing(error) after 60 s =>
            "fetching derp.urls is failing on {members}^: {error}",
            "{members} 获取 derp.urls 失败^：{error}";
        Outage relay_host_down[name](address) =>
            "relay host {name} ({address}) does not respond or cannot reach the members^, so clients use the other regions; on \
             that host, see: journalctl -u hsraft-relay",
            "中继主机 {name}（{address}）没有响应或连不上成员^，客户端改用其他区域。请在该主机上查看：journalctl -u hsraft-relay";
        Warning relay_host_certificate_expiring[name](address, time) =>
            "relay host {name} ({address}) has not renewed its certificate^, which expires at {time}; on that host, see: \
             journalctl -u hsraft-relay",
            "中继主机 {name}（{address}）的证书尚未续期^，将于 {time} 过期。请在该主机上查看：journalctl -u hsraft-relay";
        Warning clients_without_pins(nodes, names) =>
            "{nodes#node} ({names}) cannot use relays with a pinned certificate^, and may not reach the nodes there; update \
             Tailscale to 1.84 or later",
            "{nodes} 个节点（{names}）无法使用固定证书的中继^，可能访问不了那里的节点。请将 Tailscale 升级到 1.84 或更高版本";
    }
}
