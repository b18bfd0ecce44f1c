# The running process is compared with the files on disk, so that the next run completes an interrupted one.
- name: Check whether the member runs the installed version and configuration
  ansible.builtin.shell: |
    show() { TZ=UTC systemctl show --property "$1" --value hsraft; }
    case $(readlink "/proc/$(show MainPID)/exe") in *'(deleted)') echo 'new binary' ;; esac
    [ "$(stat --format %Y /etc/hsraft/config.yaml)" -le "$(date --date "$(show ExecMainStartTimestamp)" +%s)" ] || echo 'new configuration'
  register: hsraft_outdated
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check the configuration and the cluster with the installed version
  ansible.builtin.shell: hsraft configtest && hsraft cluster upgrade check
  changed_when: false
  when: hsraft_outdated.stdout != ''

- name: Save a backup before the upgrade
  ansible.builtin.shell: |
    set -e
    umask 077
    mkdir -p /var/backups/hsraft
    hsraft backup save "/var/backups/hsraft/before-upgrade-$(date +%Y%m%dT%H%M%S).hsfull"
  changed_when: true
  when:
    - inventory_hostname == hsraft_plan.door
    - "'new binary' in hsraft_outdated.stdout"

# Members agree among themselves whose turn it is, the leader last, and each waits until the one before has caught up.
- name: Restart the member in its turn
  ansible.builtin.command: hsraft member restart --wait-for {{ hsraft_restart_wait }}
  changed_when: true
  when: hsraft_outdated.stdout != ''
