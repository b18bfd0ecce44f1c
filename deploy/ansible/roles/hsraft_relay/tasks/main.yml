- name: Install hsraft
  ansible.builtin.import_tasks: ../../hsraft/tasks/install.yml

- name: List the relay hosts
  ansible.builtin.command: hsraft cluster relays list --output json
  register: hsraft_relay_list
  delegate_to: "{{ hsraft_relay_member }}"
  changed_when: false
  check_mode: false

- name: Add the relay host
  when:
    - hsraft_relay_name not in hsraft_relay_list.stdout | from_json | selectattr('address') | map(attribute='name')
    - not ansible_check_mode
  block:
    - name: Create a token
      ansible.builtin.command: hsraft cluster relays create {{ hsraft_relay_name | quote }} --output json
      register: hsraft_relay_token
      delegate_to: "{{ hsraft_relay_member }}"
      changed_when: true
      no_log: true

    - name: Join the cluster
      # By standard input, because others can see the arguments of a process.
      ansible.builtin.shell: |
        read -r HSRAFT_RELAY_TOKEN
        export HSRAFT_RELAY_TOKEN
        exec hsraft cluster relays join {{ ([(hsraft_relay_token.stdout | from_json).server_url] + hsraft_relay_arguments) | map('quote') | join(' ') }}
      args:
        stdin: "{{ (hsraft_relay_token.stdout | from_json).token }}"
      changed_when: true
      no_log: true
  rescue:
    - name: Report why the host did not join
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg, true) }}"

- name: Run the installed version
  ansible.builtin.shell: |
    set -e
    if [ ! -e /var/lib/hsraft-relay/relay.json ]; then
      echo "another host has joined under this name; if it is gone, remove it with: hsraft cluster relays delete" >&2
      exit 1
    fi
    if [ ! "/proc/$(systemctl show --property=MainPID --value hsraft-relay)/exe" -ef /usr/bin/hsraft ]; then
      systemctl restart hsraft-relay
      echo restarted
    fi
  register: hsraft_relay_restart
  changed_when: hsraft_relay_restart.stdout == 'restarted'
  throttle: 1
