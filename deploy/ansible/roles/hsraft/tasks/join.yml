- name: Set the old data aside
  ansible.builtin.shell: |
    set -e
    systemctl stop hsraft
    hsraft member data set-aside --force
  changed_when: true
  when: inventory_hostname in hsraft_plan.anew

- name: Create a join token
  ansible.builtin.command: hsraft member token create --name {{ hsraft_name }} --ttl 1h --output json
  register: hsraft_token
  delegate_to: "{{ hsraft_plan.door }}"
  changed_when: false
  no_log: true

- name: Join the cluster
  # The token goes by standard input: arguments and variables of processes can be seen by others. INVOCATION_ID would tell the
  # program that it is a service itself, as it is below ansible-pull in a timer.
  ansible.builtin.shell: |
    read -r HSRAFT_JOIN_TOKEN
    export HSRAFT_JOIN_TOKEN
    unset INVOCATION_ID
    exec hsraft join {{ hsraft_plan.addresses | join(',') }} --name {{ hsraft_name }} \
      {{ '--replace ' ~ hsraft_name if inventory_hostname in hsraft_plan.replace else '' }}
  args:
    stdin: "{{ (hsraft_token.stdout | from_json).token }}"
  register: hsraft_joined
  throttle: 1
  no_log: true
  changed_when: true
  failed_when: false

- name: Report why the host did not join
  ansible.builtin.fail:
    msg: "{{ hsraft_joined.stderr | default(hsraft_joined.msg, true) }}"
  when: hsraft_joined.rc != 0
