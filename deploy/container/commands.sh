# shellcheck shell=sh disable=SC2154 # the variables are set by member
# Part of member: the commands that are run in the container of a member. They talk to the entry point through files in
# the volume.

mark() { # FILE
    error=$({ : >"$1"; } 2>&1) || die 16 "cannot write to $data as user $(id -u): ${error##*: } [HSR-3018]"
}

# Lifts a condition that the waiting entry point has for a new cluster, for one start.
request_cluster() { # OPTION…
    usage="usage: member create-cluster [--ignore-unreachable] [--ignore-backups], with at least one of them [HSR-9002]"
    [ $# -gt 0 ] || die 2 "$usage"
    for option; do
        case $option in --ignore-unreachable | --ignore-backups) ;; *) die 2 "$usage" ;; esac
    done
    read_volume
    [ "$volume" = empty ] || die 14 "the volume of $me is not empty; no cluster is created [HSR-3024]"
    case " $* " in
    *" --ignore-unreachable "*) ;;
    *) [ "$me" = "$(first_member)" ] || die 2 "$(first_member) creates the cluster; run the command there [HSR-9002]" ;;
    esac
    case " $* " in *" --ignore-backups "*) mark "$ignore_backups" ;; esac
    case " $* " in *" --ignore-unreachable "*) mark "$ignore_unreachable" ;; esac
    say "requested; the log of $me shows the result"
}

# Returns when the quorum holds without this member, and the member is drained.
prepare_stop() { # SPAN
    read_volume
    if [ "$volume" != member ] || [ -e "$paused" ]; then
        say "$me may be stopped: its member is not running"
        return
    fi
    # hsraft outlives this command, to keep the member's turn until the container ends. So it gets a pipe of its own: an engine
    # waits for every process that holds the output of the command.
    {
        { hsraft --config "$config" member restart --prepare-stop --data-dir "$data" --wait-for "$1" 2>&3 || echo "failed $?"; } |
            { read -r line && echo "result $line"; } >&3 &
    } 3>&1 </dev/null 2>/dev/null | {
        while read -r line; do
            case $line in
            "result failed "*) die "${line##* }" "$me is not ready to be stopped" ;;
            "result "*) die 0 "${line#result }" ;;
            *) say "${line#hsraft: }" ;;
            esac
        done
        die 1 "$me is not ready to be stopped: hsraft member restart exited without a result"
    }
}

# For commands that need a stopped member, such as hsraft cluster recover, where a volume can only be reached through its container.
pause_member() {
    mark "$paused"
    say "the container restarts, and $me stays stopped until: member resume"
    kill -TERM 1
}

resume_member() {
    [ -e "$paused" ] || die 1 "$me is not paused"
    rm "$paused"
}
