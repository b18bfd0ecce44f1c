# shellcheck shell=sh disable=SC2154 # the variables are set by member
# Part of member: what the backup location means for a member that is about to create a cluster.
#
# When all volumes are lost, only the backups show that there was a cluster. A new, empty one would turn every client away,
# and its backups would count as the newest.

recovery_key=${HSRAFT_RESTORE_KEY_FILE:-/etc/hsraft/restore/recovery-key}

check_restore_variables() {
    case ${HSRAFT_RESTORE:-false} in
    true) ;;
    false)
        [ -z "${HSRAFT_RESTORE_FROM:-}${HSRAFT_RESTORE_AT:-}" ] ||
            die 2 "HSRAFT_RESTORE_FROM and HSRAFT_RESTORE_AT need HSRAFT_RESTORE=true [HSR-3007]"
        ;;
    *) die 2 "HSRAFT_RESTORE must be true or false [HSR-3007]" ;;
    esac
}

# Sets backups to unconfigured, empty, present or unreadable. With present, newest is the cluster that wrote last; with
# unreadable, backup_error says why.
list_backups() {
    newest=''
    if listing=$(hsraft --config "$config" backup list --output json-line 2>&1); then
        newest=$(printf '%s\n' "$listing" | tr '{' '\n' | awk '
            match($0, /"taken_ms":[0-9]+/) { taken = substr($0, RSTART + 11, RLENGTH - 11) + 0 }
            match($0, /"repository":"[^"]*/) && taken >= latest { latest = taken; name = substr($0, RSTART, RLENGTH) }
            END { sub(/.*[\/"]/, "", name); print name }')
        # Anything but an empty list counts as backups, also if it cannot be parsed.
        if printf '%s\n' "$listing" | grep -qx '\[\]'; then backups=empty; else backups=present; fi
    else
        case $listing in
        *'neither cluster.backup_dir nor cluster.backup_url'*) backups=unconfigured ;;
        *) backups=unreadable backup_error=$(printf '%s' "$listing" | tr '\n' ' ' | sed -E 's/.*"error":"(([^"\\]|\\.)*)".*/\1/') ;;
        esac
    fi
}

# Whether the first start may go on, with a restore or with a new cluster. Logs why not.
backups_allow_start() {
    check_restore_variables
    list_backups
    anyway="to create a new, empty cluster anyway, run in this container: member create-cluster --ignore-backups"
    case $backups/${HSRAFT_RESTORE:-false} in
    unconfigured/false | empty/false) return 0 ;;
    unreadable/*)
        say_once "no cluster is created or restored, because the backup location cannot be read: $backup_error; retrying; $anyway"
        ;;
    present/false)
        say_once "all volumes are empty, but the backup location holds cluster $newest, so no new cluster is created;" \
            "to restore it, provide the recovery key and set restore.enabled=true (Helm) or HSRAFT_RESTORE=true; $anyway"
        ;;
    *) may_restore && return 0 ;;
    esac
    return 1
}

may_restore() {
    if [ "$backups" != present ] && [ -z "${HSRAFT_RESTORE_FROM:-}" ]; then
        say_once "nothing to restore: the backup location is $backups; check cluster.backup_url or cluster.backup_dir; $anyway"
    elif [ ! -r "$recovery_key" ]; then
        say_once "waiting for the recovery key: $recovery_key is missing, or user $(id -u) cannot read it"
    elif [ "$backups" = present ] && [ -n "${HSRAFT_RESTORE_FROM:-}${HSRAFT_RESTORE_AT:-}" ] && [ "${HSRAFT_RESTORE_REPLACES:-}" != "$newest" ]; then
        # Settings left over from an earlier restore must not bring back an old state, with keys that were revoked since.
        say_once "a source or a time is set for the restore, so it may discard later changes of cluster $newest;" \
            "to confirm, set restore.replaces (Helm) or HSRAFT_RESTORE_REPLACES to $newest;" \
            "to restore the newest state, remove the source and the time"
    else
        return 0
    fi
    return 1
}

restore_cluster() {
    say "restoring the cluster from ${HSRAFT_RESTORE_FROM:-the backup location}"
    hsraft --config "$config" backup restore ${HSRAFT_RESTORE_FROM:+"$HSRAFT_RESTORE_FROM"} ${HSRAFT_RESTORE_AT:+--at "$HSRAFT_RESTORE_AT"} \
        --data-dir "$data" --name "$me" --recovery-key-file "$recovery_key" >&2 ||
        die $? "the restore failed, and no cluster was created; see the errors above"
}
