"""What to do with each machine, from what was found on all of them.

Founding a second cluster, or taking the place of a member that lives, cannot be undone. So a cluster is founded only when every
machine of the group was asked and none has a member's data, and a member is replaced only when somebody names it.
"""


def plan(hosts, seen, replace=""):
    """`hosts`: all machines of the group, in order. `seen`: what was found on those that were reached:

    name    what its member is or shall be called
    data    whether a member's data lie there
    status  what `hsraft status -o json` says; none when its member does not answer
    why     why it does not answer

    The answer: `stop`, why nothing can be done at all; `found`, the machine that begins a cluster; `door`, a machine whose member
    lets others in, and `addresses`, where its voters are; `join`, `replace` and `anew`, machines that come in, take their own old
    place, or first put old data aside; `problems`, what keeps single machines out.
    """
    answer = {"stop": "", "found": "", "door": "", "addresses": [], "join": [], "replace": [], "anew": [], "problems": {}}
    silent = [host for host in hosts if host not in seen]
    answering = [host for host in hosts if host in seen and seen[host]["status"]]

    clusters = {}
    for host in answering:
        clusters.setdefault(seen[host]["status"]["cluster_id"], []).append(host)
    if len(clusters) > 1:
        told = "; ".join(f"{', '.join(names)}: cluster {cluster}" for cluster, names in clusters.items())
        answer["stop"] = (
            f"these hosts belong to different clusters ({told}); nothing was changed; remove the hosts of the other cluster "
            "from the inventory, or run on each of them: hsraft member leave --wipe"
        )
        return answer

    leading = [host for host in answering if seen[host]["status"]["verdict"] != "no_quorum"]
    if not leading:
        with_data = [host for host in hosts if host in seen and seen[host]["data"]]
        if with_data:
            reasons = [f"{host}: {seen[host]['why']}" for host in with_data if seen[host]["why"]]
            answer["stop"] = (
                f"a cluster exists ({', '.join(with_data)}) and has no quorum, so no member can be added or restarted; "
                + (f"not reached: {', '.join(silent)}; " if silent else "")
                + ("; ".join(reasons) + "; " if reasons else "")
                + "see docs/incidents/troubleshooting.md"
            )
        elif silent:
            answer["stop"] = (
                f"not reached: {', '.join(silent)}; a cluster may exist there, so none was created; run the playbook again "
                "when all hosts of the group are reachable, without --limit and without serial"
            )
        else:
            answer["found"] = hosts[0]
        return answer

    answer["door"] = leading[0]
    members = {member["name"]: member for member in seen[leading[0]]["status"]["members"]}
    alive = [member for member in members.values() if member["state"] in ("leader", "follower")]
    answer["addresses"] = [member["peer_address"] for member in alive if member["role"] == "voter"]
    for host in hosts:
        if host not in seen or seen[host]["status"]:
            continue
        name, data, why = (seen[host][key] for key in ("name", "data", "why"))
        member = members.get(name)
        if member in alive:
            answer["problems"][host] = (
                f"{name} is a member that responds at {member['peer_address']}, "
                + ("but not to commands on this host" if data else "and this host has none of its data")
                + "; check the host's address in the inventory; if the member has just stopped, run the playbook again"
            )
        elif data and name != replace:
            answer["problems"][host] = (
                f"the member on this host is not running: {why or 'it logged no error'}; see journalctl -u hsraft; if its data is "
                f"lost, replace it: -e hsraft_replace={name}"
            )
        elif member and name != replace:
            answer["problems"][host] = (
                f"{name} is an unreachable member, and this host has none of its data; if its previous host is permanently "
                f"lost, replace it with this one: -e hsraft_replace={name}"
            )
        else:
            answer["replace" if member else "join"].append(host)
            if data:
                answer["anew"].append(host)
    return answer


def of_play(hosts, hostvars, reached, replace=""):
    """The same, from the variable `hsraft_seen` of those machines of the play that still answer."""
    seen = {host: hostvars[host]["hsraft_seen"] for host in hosts if host in reached and "hsraft_seen" in hostvars[host]}
    return plan(list(hosts), seen, replace)


def restore_problem(restore, recovery_key_file, restore_from, restore_at):
    """Empty, unless variables of a restore are set without `hsraft_restore`: the run could then found an empty cluster."""
    named = {"hsraft_recovery_key_file": recovery_key_file, "hsraft_restore_from": restore_from, "hsraft_restore_at": restore_at}
    given = [name for name, value in named.items() if value]
    if given and not restore:
        return (
            f"{', '.join(given)}: no effect without hsraft_restore; nothing was changed; to restore, add -e hsraft_restore=true, "
            "otherwise remove these variables"
        )
    return ""


class FilterModule:
    """For templates: groups.hsraft | hsraft_plan(hostvars, ansible_play_hosts)"""

    def filters(self):
        return {"hsraft_plan": of_play, "hsraft_restore_problem": restore_problem}
