//! Findings about the quorum, the members and their clocks.

super::declare! {
    Members {
        Critical no_quorum(quorum, voters) after 10 s =>
            "no quorum^: writes need {quorum} of {voters} voters and this member cannot reach enough of them; connected \
             clients keep their network maps; either this member is isolated or the others are down: run hsraft status \
             on the others, and start any that are stopped",
            "失去多数派^：写入需要 {voters} 个投票成员中的 {quorum} 个，但本成员连不上足够多的成员。已连接的客户端保留其网络映射。\
             可能是本成员被隔离，也可能是其他成员已停机：请在其他成员上运行 hsraft status，并启动已停止的成员";
        Critical quorum_stalled(quorum, voters, leader) cause "no_quorum" after 10 s =>
            "no quorum^: writes need {quorum} of {voters} voters and the leader {leader} can reach enough of them, but \
             they are not storing log entries; connected clients keep their network maps; check their disks and the \
             network between them",
            "失去多数派^：写入需要 {voters} 个投票成员中的 {quorum} 个。Leader {leader} 能连上它们，但它们没有保存日志条目。\
             已连接的客户端保留其网络映射。请检查它们的磁盘和彼此之间的网络";
        Critical leader_unreachable(quorum, voters, leader) cause "no_quorum" after 10 s =>
            "no quorum^: writes need {quorum} of {voters} voters and this member cannot reach the leader {leader}; \
             connected clients keep their network maps; the other members may still have a quorum; if this persists, \
             check the network between this member and the leader",
            "失去多数派^：写入需要 {voters} 个投票成员中的 {quorum} 个，但本成员连不上 Leader {leader}。已连接的客户端保留其网络映射。\
             其他成员可能仍有多数派；如果持续如此，请检查本成员与 Leader 之间的网络";
        Critical no_leader(quorum, voters) cause "no_quorum" after 10 s =>
            "no quorum^: writes need {quorum} of {voters} voters and no leader has been elected yet; connected clients \
             keep their network maps; if this persists, check the network between the members",
            "失去多数派^：写入需要 {voters} 个投票成员中的 {quorum} 个，但尚未选出 Leader。已连接的客户端保留其网络映射。\
             如果持续如此，请检查成员之间的网络";
        Critical no_writable_member() cause "halted" after 10 s error NO_SPACE =>
            "no writes are accepted, because the disks of all members that could lead are full^; free space on one of them",
            "所有可以担任 Leader 的成员磁盘都已满，集群不接受写入^。请在其中一个成员上释放空间";
        Critical states_differ(reason) cause "halted" after 10 s error STATES_DIFFER =>
            "no writes are accepted^: {reason}; compare the members' states with hsraft cluster verify",
            "各成员的状态不一致，集群不接受写入^（{reason}）。请比较各成员的状态：hsraft cluster verify";
        Critical entry_failed[index](command, by, names) cause "halted" after 10 s error ENTRY_FAILED =>
            "{names} ended twice while applying log entry {index}^ ({command} by \"{by}\"); clients get the state before \
             it, and changes are refused; to continue without the entry, run: hsraft cluster recover skip-entry {index}",
            "{names} 在应用日志条目 {index} 时两次退出^（{by} 的 {command}）。客户端得到的是该条目之前的状态，变更会被拒绝。\
             要跳过该条目，请运行：hsraft cluster recover skip-entry {index}";
        Degraded slow_transfer() after 60 s =>
            "writes are delayed while a large entry or a snapshot is sent over a slow link^; the transfer is making progress",
            "正在通过慢速链路传输大条目或快照，写入有延迟^。传输仍在进行";
        Degraded missing_report(names) after 30 s =>
            "there is no current health report from {names}^; if this persists, run hsraft status there",
            "没有收到 {names} 的最新健康报告^。如果持续如此，请在该成员上运行 hsraft status";
        Degraded member_unreachable[member](seconds, error) cause "unreachable" =>
            "{member} has been unreachable^ {seconds?for {seconds} s}{seconds!since the current leader was elected}: start \
             it, or check its network{error? (last error: {error})}; if the machine is permanently lost, run hsraft member token \
             create --name {member}, then on the new machine: hsraft join … --replace {member}",
            "{member} 无法访问^{seconds?，已持续 {seconds} 秒}。请启动它，或检查其网络{error?（最近的错误：{error:term}）}。\
             如果机器已永久丢失，请运行 hsraft member token create --name {member}，然后在新机器上运行：hsraft join … --replace {member}";
        Degraded process_hangs[member](error) =>
            "{member} accepts connections, but does not respond^: its process may hang; restart it (last error: {error})",
            "{member} 接受连接，但没有响应^。其进程可能已挂起，请重启它（最近的错误：{error:term}）";
        Degraded member_dns[member](error) cause "dns" =>
            "members cannot connect to {member}, or it to them, because a name does not resolve^: check the DNS record \
             and the resolver (last error: {error})",
            "名称无法解析，{member} 与其他成员之间无法连接^。请检查 DNS 记录和解析器（最近的错误：{error:term}）";
        Degraded member_tls[member](error) cause "tls" =>
            "members cannot connect to {member}, or it to them, because a certificate is refused^: check its clock, and \
             that this address still belongs to the member (last error: {error})",
            "证书被拒绝，{member} 与其他成员之间无法连接^。请检查它的时钟，并确认该地址仍属于这个成员（最近的错误：{error:term}）";
        Degraded cannot_connect[member](error) cause "unreachable" =>
            "this member cannot connect to {member}^: {error}",
            "本成员无法连接 {member}^：{error:term}";
        Degraded addresses_may_have_changed() cause "other" =>
            "if the members' addresses have changed, update the DNS records of the server's name, or run: hsraft member \
             connect HOST:PORT",
            "如果成员的地址已变更，请更新服务器域名的 DNS 记录，或运行：hsraft member connect HOST:PORT";
        Degraded peer_port_inbound[member](error) =>
            "{member} is running, but no member can connect to it^{error? (last error: {error})}; open the peer port (TCP) \
             inbound in its firewall or security group",
            "{member} 正在运行，但其他成员都连不上它^{error?（最近的错误：{error:term}）}。请在其防火墙或安全组中放行成员端口（TCP）的入站流量";
        Degraded peer_port_outbound[member](error) =>
            "{member} is running, but cannot connect to any member^{error? (last error: {error})}; open the peer port (TCP) \
             outbound in its firewall or security group",
            "{member} 正在运行，但连不上任何其他成员^{error?（最近的错误：{error:term}）}。请在其防火墙或安全组中放行成员端口（TCP）的出站流量";
        Degraded cut_off_from_leader[member](others, error) =>
            "{member} is running but cut off from the leader^ (it is reachable from {others}): check the network between \
             it and the leader{error? (last error: {error})}",
            "{member} 正在运行，但与 Leader 的连接已中断^（{others} 能连上它）。请检查它与 Leader 之间的网络{error?（最近的错误：{error:term}）}";
        Degraded broken_link[member](others) =>
            "{member} cannot reach {others}^, so the cluster may lose its quorum if the leader fails; open the peer port \
             (TCP) in both directions",
            "{member} 连不上 {others}^，Leader 故障时集群可能失去多数派。请双向放行成员端口（TCP）";
        Degraded learner_cut_off[member](others) cause "broken_link" after 30 s =>
            "{member} cannot vote yet^: it and {others} cannot reach each other; open the peer port (TCP) in both directions",
            "{member} 还不能投票^：它与 {others} 互相连不上。请双向放行成员端口（TCP）";
        Degraded public_port_blocked[member](port, error, withdrawn) after 15 s =>
            "no other member can connect to the {port} of {member} any more^ (last error: {error}){withdrawn?, so its relay \
             was removed from the DERP map}; open that port (TCP) inbound in its firewall or security group",
            "其他成员已连不上 {member} 的{port:term}^（最近的错误：{error}）{withdrawn?，其中继已从 DERP 映射中移除}。\
             请在其防火墙或安全组中放行该端口（TCP）的入站流量";
        Degraded client_port_closed[member](reason) after 15 s =>
            "the client port of {member} is closed^ ({reason}): clients use other members; the port reopens automatically \
             once the cause is fixed",
            "{member} 的客户端端口已关闭^（{reason:term}），客户端改用其他成员。原因消除后端口会自动重新打开";
        Degraded member_crashing[member](crashes, minutes) =>
            "{member} keeps crashing^: its process has ended unexpectedly {crashes#time} within {minutes#minute}; on its \
             host, see: journalctl -u hsraft",
            "{member} 反复崩溃^：其进程在 {minutes} 分钟内意外退出了 {crashes} 次。请在其主机上查看：journalctl -u hsraft";
        Degraded old_copy[member]() =>
            "{member} was started from an old copy of its data directory, and has stopped itself^; replace it: run hsraft \
             member token create --name {member}, then on its machine: hsraft member data set-aside, hsraft join … --replace {member}; \
             without a quorum, stop the other members and run: hsraft cluster recover plan",
            "{member} 从数据目录的旧副本启动，已自行停止^。请替换它：运行 hsraft member token create --name {member}，然后在其机器上运行 \
             hsraft member data set-aside 和 hsraft join … --replace {member}。如果没有多数派，请停止其他成员并运行：hsraft cluster recover plan";
        Degraded disk_failed[member](failure) cause "disk" =>
            "the disk of {member} {failure}^, so it does not count toward the quorum; check the volume of its data directory",
            "{member} 的磁盘{failure:term}^，因此不计入多数派。请检查其数据目录所在的卷";
        Degraded disk_full[member](mebibytes) error NO_SPACE =>
            "the disk of {member} is almost full^ ({mebibytes} MiB free): it accepts no writes and cannot be the leader; free \
             or add space for its data directory, and it will resume automatically",
            "{member} 的磁盘快满了^（剩余 {mebibytes} MiB），它不接受写入，也不能担任 Leader。为其数据目录释放或增加空间后，它会自动恢复";
        Degraded integrity_check_failed[member](error) cause "disk" =>
            "the integrity check of {member} failed^: {error}; see its log, then run on it: hsraft cluster verify --deep",
            "{member} 的完整性检查失败^：{error}。请查看其日志，然后在其上运行：hsraft cluster verify --deep";
        Degraded different_state[member]() =>
            "{member} has a different state than the other members^, so its memory, disk or binary is faulty; stop it and \
             replace it: run hsraft member token create --name {member}, then on its machine: hsraft member data set-aside, hsraft join \
             … --replace {member}",
            "{member} 的状态与其他成员不同^，其内存、磁盘或程序有故障。请停止并替换它：运行 hsraft member token create --name {member}，\
             然后在其机器上运行 hsraft member data set-aside 和 hsraft join … --replace {member}";
        Degraded member_stalled[member]() cause "stalled" =>
            "{member} responds but is not storing log entries^, so it does not count toward the quorum: check its disk and network",
            "{member} 有响应，但没有保存日志条目^，因此不计入多数派。请检查其磁盘和网络";
        Degraded member_stale[member](seconds) cause "stale" after 15 s =>
            "{member} has been behind the other members^ for {seconds} s, so its clients use them instead: check its disk, \
             network and load",
            "{member} 落后于其他成员^，已持续 {seconds} 秒，其客户端改用其他成员。请检查其磁盘、网络和负载";
        Degraded member_lagging[member](entries) cause "lagging" after 30 s =>
            "{member} lags^ by {entries} entries: check its disk and network",
            "{member} 的复制落后^了 {entries} 个条目。请检查其磁盘和网络";
        Degraded learner_catching_up[member](entries) cause "lagging" after 600 s =>
            "{member} is still catching up^: {entries} entries left",
            "{member} 仍在追赶^，还剩 {entries} 个条目";
        Degraded member_drained[member]() cause "drained" after 120 s =>
            "{member} is drained^; after the maintenance, run: hsraft member undrain {member}",
            "{member} 已排空^。维护结束后，请运行：hsraft member undrain {member}";
        Degraded not_connected[member]() after 60 s =>
            "{member} was admitted but has not connected yet^: check its log",
            "{member} 已获准加入，但尚未连接^。请查看其日志";
        Warning frequent_elections(count, minutes) =>
            "the leader changes often^: {count#time} within {minutes#minute}; check the network between the members and \
             their disks, and see: hsraft cluster history",
            "Leader 频繁更换^：{minutes} 分钟内更换了 {count} 次。请检查成员之间的网络及其磁盘，并查看：hsraft cluster history";
        Warning member_copy_stopped[member](host) =>
            "a copy of {member} was started on {host} and has stopped itself^; the member is unaffected; on that host, run: \
             hsraft member data set-aside",
            "{member} 的一个副本在 {host} 上启动，已自行停止^。该成员不受影响。请在那台主机上运行：hsraft member data set-aside";
        Warning member_detour[member](address, error) after 30 s =>
            "{member} is reached at {address}, because its advertised address fails^: {error}",
            "{member} 公布的地址不可用，现通过 {address} 访问^：{error:term}";
        Warning member_address_changed[member](old, new) =>
            "the address of {member} has changed from {old} to {new}^; update its DNS record, and \
             cluster.peer_advertise_addr if that is set",
            "{member} 的地址已从 {old} 变为 {new}^。请更新其 DNS 记录；如果设置了 cluster.peer_advertise_addr，也请更新";
        Warning rehearsal() =>
            "this cluster is a rehearsal^: it writes no backups, sends no webhooks and renews no certificates; to make it \
             the tailnet's cluster, run: hsraft cluster recover plan",
            "本集群是恢复演练^：不写备份，不发送 Webhook，也不续期证书。要让它成为 tailnet 的正式集群，请运行：hsraft cluster recover plan";
    }
    Clock {
        Degraded clock_wrong[member](seconds, ahead) cause "clock" =>
            "the clock of {member} is {seconds} s {ahead?ahead of}{ahead!behind} the majority^, whose time it uses instead; \
             check its time synchronization (NTP)",
            "{member} 的时钟比多数成员{ahead?快}{ahead!慢} {seconds} 秒^，它改用多数成员的时间。请检查其时间同步（NTP）";
        Warning clock_skew[member](millis, limit) after 60 s =>
            "the clock of {member} differs from the leader's^ by {millis} ms: check its time synchronization (NTP); above \
             {limit} ms, a member reports itself as not ready and uses the majority's time",
            "{member} 的时钟与 Leader 不一致^，相差 {millis} 毫秒。请检查其时间同步（NTP）。超过 {limit} 毫秒时，成员会报告未就绪，并改用多数成员的时间";
        Degraded cluster_time_ahead(time, seconds) =>
            "cluster time is {time}, which is {seconds} s ahead of the clocks^, so keys have expired early and nothing else \
             expires; if the clocks are right, run: hsraft cluster clock reset",
            "集群时间为 {time}，比时钟快 {seconds} 秒^，因此有密钥提前过期，其他内容也不再过期。如果时钟正确，请运行：hsraft cluster clock reset";
    }
    Events {
        Info leader[member]() after 0 s => "{member} is the leader", "{member} 担任 Leader";
        Info member_restarted[member](crashed, version) =>
            "{member} {crashed?crashed or lost power}{crashed!was stopped}, and started again with version {version}",
            "{member} {crashed?崩溃或断电}{crashed!停止}后重新启动，版本 {version}";
        Info node_offline[node](id) => "node {id} ({node}) is offline", "节点 {id}（{node}）离线";
    }
}
