//! Findings about the policy, users and nodes.

super::declare! {
    Policy {
        Outage policy_unreadable() =>
            "this version cannot read the current policy, so no node can reach another^; to fix it, run hsraft policy get > \
             FILE, edit the file, and run hsraft policy set --file FILE",
            "此版本无法读取当前策略，节点之间都无法访问^。请运行 hsraft policy get > FILE，修改文件，再运行 hsraft policy set --file FILE";
        Warning policy_outdated(errors) =>
            "the current policy would be rejected if it were set now^: {errors}; to fix it, run hsraft policy get > FILE, edit \
             the file, and run hsraft policy set --file FILE",
            "当前策略如果现在提交会被拒绝^：{errors}。请运行 hsraft policy get > FILE，修改文件，再运行 hsraft policy set --file FILE";
        Warning policy_test_fails[test](source, target, result, from, to, rule) =>
            "the policy's {test} fails^: {source} to {target} is {result}{from?, for example from {from} to {to}}{rule? by \
             {rule}}; correct the rules, the nodes' tags or the test",
            "策略测试 {test} 未通过^：{source} 到 {target} 的结果是“{result:term}”{from?，例如从 {from} 到 {to}}{rule?，依据规则 {rule}}。\
             请修正规则、节点的标签或该测试";
        Warning policy_test_cannot_run[test](reason) =>
            "the policy's {test} cannot run^: {reason}; correct or remove the test",
            "策略测试 {test} 无法运行^：{reason}。请修正或删除该测试";
        Outage rules_omitted[node](id, rule, others) =>
            "the rules for node {id} ({node}){others? and {others#other node}} exceed the limit of a map^, so {rule} and \
             possibly later rules are left out, and what they allow is blocked; see the sizes with: hsraft policy get | hsraft \
             policy check -",
            "节点 {id}（{node}）{others?及另外 {others} 个节点}的规则超出了网络映射的上限^，{rule} 及其后的规则可能被略去，它们允许的访问会被阻止。\
             查看大小：hsraft policy get | hsraft policy check -";
        Warning policy_names_unverified_user[user](id) =>
            "the policy names {user}, but its rules do not apply to that user^, because the identity provider has not verified \
             the name as the user's email address; have it send email_verified (Entra ID: the optional claims email and \
             xms_edov), or run hsraft users rename --identifier {id} --new-name NAME and use NAME@ in the policy",
            "策略中写了 {user}，但这些规则对该用户不起作用^，因为身份提供方没有将这个名字验证为该用户的邮箱。请让它发送 email_verified\
             （Entra ID：可选声明 email 和 xms_edov），或运行 hsraft users rename --identifier {id} --new-name NAME，并在策略中使用 NAME@";
        Warning app_covers_server[app](domain, host) =>
            "the domain {domain} of the app {app} includes the server's name {host}^, so its clients cannot resolve that name \
             while the connectors are down; set dns.nameservers.global or cluster.dial_plan, or list narrower domains",
            "应用 {app} 的域名 {domain} 包含服务器的域名 {host}^，连接器停机期间，其客户端将无法解析该域名。\
             请设置 dns.nameservers.global 或 cluster.dial_plan，或改用范围更小的域名";
        Warning upgrade_removes_access(losses) =>
            "until you run hsraft cluster upgrade finalize, the policy grants more access than it specifies^. After that, {losses}; \
             see: hsraft cluster upgrade status",
            "在运行 hsraft cluster upgrade finalize 之前，策略实际授予的访问多于其声明^。之后将收回：{losses}。请查看：hsraft cluster upgrade status";
    }
    Users {
        Outage identity_provider_failing(error) after 30 s =>
            "the identity provider (oidc.issuer) is failing on {members}^: {error}",
            "{members} 无法使用身份提供方（oidc.issuer）^：{error}";
        Outage sign_in_failing(error) =>
            "sign-in through the identity provider is failing on {members}^: {error}",
            "在 {members} 上通过身份提供方登录失败^：{error}";
        Outage sign_in_disabled(keys) =>
            "the oidc section is failing on {members}^: sign-in is disabled because the configuration has an unknown key that \
             may be a misspelled restriction ({keys}); correct it, check with hsraft configtest, and restart the member",
            "{members} 上的登录已停用^：oidc 配置中有未知的键，可能是拼错的限制条件（{keys}）。请改正，用 hsraft configtest 检查，然后重启成员";
        Outage token_issuer_failing(error) =>
            "the issuer of a federated identity is failing on {members}^: {error}",
            "{members} 无法访问联合身份的签发方^：{error}";
        Warning federated_identity_too_wide[id](advice) =>
            "strangers can use the federated identity {id}^: {advice}; see: hsraft oauth-clients federated update --help",
            "外人也能使用联合身份 {id}^，因为其模式也匹配其他所有者的令牌（{advice}）。请查看：hsraft oauth-clients federated update --help";
        Warning offboarding_held(users, names, detail) =>
            "automatic offboarding: {users#user} ({names}) would lose access^, which is held because the cause may be \
             the identity provider itself{detail?: {detail}}; repair it or ask them to sign in, or if they have left, run: hsraft users offboard --held",
            "离职回收：{users} 个用户（{names}）将失去访问权限^。原因可能在身份提供方自身，因此已暂缓{detail?：{detail}}。\
             请修复身份提供方或让他们重新登录；如果确已离职，请运行：hsraft users offboard --held";
        Warning offboarding_failing(users, names, detail) after 300 s =>
            "automatic offboarding: {users#user} ({names}) cannot be checked with the identity provider^{detail?: {detail}}; \
             they keep their access meanwhile",
            "离职回收：无法向身份提供方核实 {users} 个用户（{names}）^{detail?：{detail}}。在此期间他们保留访问权限";
        Warning offboarding_overdue(users, names, detail) =>
            "automatic offboarding: {users#user} ({names}) should have been checked by now^{detail?: {detail}}; the leader \
             needs the oidc section in its configuration",
            "离职回收：{users} 个用户（{names}）已到期但尚未核实^{detail?：{detail}}。Leader 的配置中需要有 oidc 部分";
        Warning offboarding_token_lost(users, names, detail) =>
            "automatic offboarding: {users#user} ({names}) cannot be checked^, because the refresh token has expired, or \
             was lost in a failure or a restore{detail?: {detail}}; ask them to sign in, or force it: hsraft users offboard --unchecked",
            "离职回收：无法核实 {users} 个用户（{names}）^，其刷新令牌已过期，或因故障、恢复而丢失{detail?：{detail}}。\
             请让他们重新登录，或强制执行：hsraft users offboard --unchecked";
        Warning offboarding_no_token(users, names, detail) =>
            "automatic offboarding: {users#user} ({names}) cannot be checked^ until a sign-in yields a refresh \
             token{detail?: {detail}}; check that the provider allows the scope offline_access, and ask them to sign in, or \
             force it: hsraft users offboard --unchecked",
            "离职回收：无法核实 {users} 个用户（{names}）^，需要先通过登录取得刷新令牌{detail?：{detail}}。\
             请确认身份提供方允许 offline_access 权限范围，再让他们登录，或强制执行：hsraft users offboard --unchecked";
        Warning offline_access_refused() after 0 s =>
            "the identity provider refuses the scope offline_access on {members}^, so sign-ins go on without it and automatic \
             offboarding cannot check these users; allow that scope and the grant refresh_token for the client at the provider",
            "身份提供方在 {members} 上拒绝了 offline_access 权限范围^，登录已改为不请求它，离职回收因此无法核实这些用户。\
             请在身份提供方为该客户端允许此权限范围和 refresh_token 授权类型";
        Warning duplicate_user[user](id, original, original_id) =>
            "the user {user} looks like a duplicate of {original}^; if you have verified that it is the same person, run: \
             hsraft users merge {id} --into {original_id}",
            "用户 {user} 看起来与 {original} 重复^。确认是同一个人后，请运行：hsraft users merge {id} --into {original_id}";
    }
    Nodes {
        Outage service_unserved[service]() after 15 s =>
            "no host serves {service}^; see: hsraft services show {service}",
            "没有主机提供 {service}^。请查看：hsraft services show {service}";
        Outage app_unserved[app](connectors) after 30 s =>
            "the app {app} has no online connector^; start one, or on a node that matches {connectors}, run: tailscale set \
             --advertise-connector",
            "应用 {app} 没有在线的连接器^。请启动一个，或在匹配 {connectors} 的节点上运行：tailscale set --advertise-connector";
        Outage route_unserved[route](routers) after 15 s =>
            "no router serves {route}^, because its routers ({routers}) are offline, have expired or do not respond; start \
             one, or withdraw the route; see: hsraft nodes list-routes",
            "没有路由器提供 {route}^：其路由器（{routers}）已离线、已过期或没有响应。请启动其中一个，或撤销该路由。请查看：hsraft nodes list-routes";
        Outage no_exit_node(names) after 15 s =>
            "no exit node is online^ ({names}), so the clients that use one have no internet; start one, or withdraw its \
             routes; see: hsraft nodes list-routes",
            "没有在线的出口节点^（{names}），使用出口节点的客户端无法上网。请启动其中一个，或撤销其路由。请查看：hsraft nodes list-routes";
        Outage forwarding_off[node](id) =>
            ": IP forwarding is disabled^, so the node's routes do not work; on Linux, run: sysctl -w net.ipv4.ip_forward=1 \
             net.ipv6.conf.all.forwarding=1",
            ": IP 转发未开启^，其路由不起作用。在 Linux 上请运行：sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1";
        Warning node_names_off_pattern(nodes, names) =>
            "the names of {nodes#tagged node} do not match node.tagged_name_pattern^: {names}; rename them with hsraft nodes \
             rename, or change the pattern",
            "{nodes} 个带标签节点的名称不符合 node.tagged_name_pattern^：{names}。请用 hsraft nodes rename 重命名，或修改该模式";
        Outage tagged_node_expired[node](id) =>
            ": its key has expired, and it has no traffic^; unless that is intended, run: hsraft nodes expire --identifier {id} --disable",
            ": 密钥已过期，没有任何流量^。如果不是有意为之，请运行：hsraft nodes expire --identifier {id} --disable";
        Outage node_duplicated[node](id) =>
            "node {id} ({node}) is running on more than one machine^, probably because a machine was cloned, and peers can \
             reach only one of them; on each copy, stop tailscaled, delete tailscaled.state, start tailscaled and log in again",
            "节点 {id}（{node}）在多台机器上运行^，可能是机器被克隆了，对端只能访问其中一台。请在每个副本上停止 tailscaled，删除 tailscaled.state，\
             再启动 tailscaled 并重新登录";
        Outage node_reconnects[node](id) =>
            "node {id} ({node}) reconnects just after each first map^, so it may not be able to read it, and then keeps its old \
             peers and rules; check the tailscaled log on the node, and update its client",
            "节点 {id}（{node}）每次收到首个网络映射后立即重连^，可能无法解析它，因而仍在使用旧的对端和规则。请查看该节点的 tailscaled 日志，并升级其客户端";
        Warning router_unhealthy[node](id) =>
            ": the operating system rejects Tailscale's routes or firewall rules^; check the tailscaled log on the node",
            ": 操作系统拒绝了 Tailscale 的路由或防火墙规则^。请查看该节点的 tailscaled 日志";
        Warning package_repository_disabled[node](id) =>
            ": a system upgrade disabled the Tailscale package repository^, so the client receives no updates; enable it in \
             /etc/apt/sources.list.d",
            ": 系统升级停用了 Tailscale 的软件源^，客户端收不到更新。请在 /etc/apt/sources.list.d 中重新启用";
        Warning client_warning[node](id, text) =>
            ": the client reports: \"{text}\"",
            ": 客户端报告：\"{text}\"";
        Warning address_of_cloud_service[node](id, address, service) =>
            ": its address {address} is also used by {service}^, so its peers there cannot reach that service; assign another \
             address with: hsraft nodes set-ip --identifier {id} ADDRESS",
            ": 其地址 {address} 也被云服务使用（{service}）^，那里的对端因此无法访问该服务。请分配另一个地址：hsraft nodes set-ip --identifier {id} ADDRESS";
        Warning routes_without_rule[node](id, routes) =>
            ": an earlier policy approved {routes}, which the current one does not^; to keep or withdraw that, run: hsraft \
             nodes approve-routes --identifier {id} --routes ROUTES",
            ": {routes} 由以前的策略批准，当前策略不再批准^。要保留或撤销，请运行：hsraft nodes approve-routes --identifier {id} --routes ROUTES";
        Warning routes_omitted[node](id, count, limit) =>
            ": the server ignores at least {count} of the advertised routes^, because a node has at most {limit}; advertise \
             fewer, wider prefixes",
            ": 服务器忽略了至少 {count} 条通告的路由^，因为每个节点最多 {limit} 条。请通告更少、更宽的前缀";
        Warning report_omitted[node](id, field, count) =>
            ": the server ignores {count?at least {count} of the}{count!all or part of} {field} in the client's report^, which \
             {count?has too many}{count!is too large}",
            ": 客户端上报的 {field} 过大^，服务器忽略了{count?其中至少 {count} 项}{count!其全部或部分内容}";
        Warning offers_omitted[node](id, count) =>
            ": the server ignores {count} of the services and ports that it offers^, which are too many or invalid",
            ": 它提供的服务和端口中有 {count} 项被服务器忽略^，因为数量过多或无效";
        Warning service_undefined[node](id, service) =>
            ": it offers {service}, which is not defined^; run: hsraft services create {service}",
            ": 它提供的 {service} 尚未定义^。请运行：hsraft services create {service}";
        Warning host_not_approved[node](id, service) =>
            ": it gets no traffic for {service}, because it is not approved^; add one of its tags to autoApprovers.services in \
             the policy, or run: hsraft services approve {service} {node}",
            ": 未获批准，收不到 {service} 的流量^。请将它的一个标签加入策略的 autoApprovers.services，或运行：hsraft services approve {service} {node}";
        Warning host_not_tagged[node](id, service) =>
            ": it gets no traffic for {service}, because it has no tag^, and only tagged nodes can host a service; run: hsraft \
             nodes tag --identifier {id} --tags TAG",
            ": 没有标签，收不到 {service} 的流量^。只有带标签的节点才能提供服务。请运行：hsraft nodes tag --identifier {id} --tags TAG";
        Warning host_lacks_ports[node](id, service, offered, required) =>
            ": it gets no traffic for {service}^, because it {offered!offers no port; on the node, run: tailscale serve \
             --service={service} TARGET}{offered?offers {offered}, but the service requires {required}; add the missing ports \
             on the node with tailscale serve, or run: hsraft services update {service} --port PORT}",
            ": 收不到 {service} 的流量^，因为{offered!它没有提供任何端口。请在节点上运行：tailscale serve --service={service} TARGET}\
             {offered?它提供 {offered}，而服务需要 {required}。请在节点上用 tailscale serve 添加缺少的端口，或运行：hsraft services update \
             {service} --port PORT}";
        Warning connector_without_app[node](id) =>
            ": it advertises itself as an app connector, but no app names it^; add one of its tags to the connectors of an app \
             in the policy's nodeAttrs",
            ": 它自称应用连接器，但没有应用指定它^。请在策略的 nodeAttrs 中，将它的一个标签加入某个应用的 connectors";
        Warning connector_routes_contested[node](id, count, route) =>
            ": the app connector has learned {count#route} that a subnet router, DNS or the cluster already uses^, such as \
             {route}, and does not serve that; if it should, add the address to the routes of its app",
            ": 应用连接器学到的 {count} 条路由已被子网路由器、DNS 或集群占用^，例如 {route}，因此不提供这些路由。如有需要，请将该地址加入其应用的 routes";
        Warning connector_routes_unapproved[node](id, count, route) =>
            ": the app connector has {count#route} without approval^, such as {route}, so that traffic bypasses it; add its tag \
             to autoApprovers.routes for 0.0.0.0/0 and ::/0",
            ": 应用连接器有 {count} 条路由未获批准^，例如 {route}，流量会绕过它。请在 autoApprovers.routes 中为 0.0.0.0/0 和 ::/0 加入它的标签";
        Warning connector_routes_omitted[node](id, limit, count) =>
            ": the app connector has reached its limit of {limit} routes^, so traffic to at least {count} more bypasses it; add \
             wider prefixes to the app's routes, or divide its domains among connectors with different tags",
            ": 应用连接器已达到 {limit} 条路由的上限^，至少另有 {count} 条路由的流量会绕过它。请在应用的 routes 中加入更宽的前缀，或把域名分给不同标签的连接器";
        Outage lock_unknown[node](id, command) =>
            ": it enforces a tailnet lock that the cluster does not know^, and may reach nobody; if this persists after a \
             restore, see docs/tailnet/lock.md, and run on an administrator's node: {command}",
            ": 它执行着集群不认识的 Tailnet lock^，可能无法访问任何节点。如果恢复后仍是如此，请参见 docs/tailnet/lock.md，并在管理员的节点上运行：{command}";
        Warning locked_out[node](id, command) after 60 s =>
            ": it is locked out by tailnet lock^; if you trust it, run on a signing node: {command}",
            ": 被 Tailnet lock 拒之门外^。如果信任它，请在签名节点上运行：{command}";
        Warning lock_key_unknown[node](id, command) after 60 s =>
            ": its key for tailnet lock is not known yet^, so a signature would end at its next login; run on it: {command}",
            ": 尚不知道它的 Tailnet lock 密钥^，签名会在它下次登录时失效。请在其上运行：{command}";
        Warning lock_cannot_renew[node](id, command) =>
            ": it will be locked out when it renews its key^; run on a signing node: {command}",
            ": 更新密钥时将被 Tailnet lock 拒之门外^。请在签名节点上运行：{command}";
        Warning lock_signature_long[node](id, command) =>
            ": its signature has grown long with key renewals^, which enlarges the maps of its peers; run on a signing node: \
             {command}",
            ": 其签名因多次更新密钥而变长^，使对端的网络映射变大。请在签名节点上运行：{command}";
        Warning lock_not_current[node](id, command) =>
            ": it does not enforce the current tailnet lock^; if this persists, run on it: {command}",
            ": 没有执行当前的 Tailnet lock^。如果持续如此，请在其上运行：{command}";
        Warning lock_key_still_trusted[node](key, inactive) =>
            "{inactive?{node} has lost its access, but }the key of {node} is still trusted^; run on a signing node: tailscale \
             lock remove {key}",
            "{inactive?{node} 已失去访问权限，但 }{node} 的密钥仍受信任^。请在签名节点上运行：tailscale lock remove {key}";
        Warning lock_key_shared[node](other, key, inactive) =>
            "{inactive?{node} has lost its access, but }{node} and {other} both report the trusted key {key} of tailnet lock \
             as their own^; before you remove it, see which one has it with: tailscale lock status",
            "{inactive?{node} 已失去访问权限，但 }{node} 和 {other} 都声称受信任的 Tailnet lock 密钥 {key} 属于自己^。\
             移除之前，请用 tailscale lock status 确认是哪一个持有它";
        Warning no_signing_node() =>
            "tailnet lock has no usable signing node^, so no node can be signed; see docs/tailnet/lock.md",
            "Tailnet lock 没有可用的签名节点^，无法为任何节点签名。请参见 docs/tailnet/lock.md";
        Warning one_signing_node[node]() =>
            "{node} is the only usable signing node of tailnet lock^; run on it, with the key of another node: tailscale lock \
             add KEY",
            "{node} 是 Tailnet lock 唯一可用的签名节点^。请在其上用另一个节点的密钥运行：tailscale lock add KEY";
        Warning lock_keys_nearly_full(count, limit) =>
            "tailnet lock trusts {count} of at most {limit} keys^; remove those of old auth keys: tailscale lock remove KEY",
            "Tailnet lock 已信任 {count} 个密钥，上限为 {limit} 个^。请移除旧授权密钥对应的密钥：tailscale lock remove KEY";
    }
}
