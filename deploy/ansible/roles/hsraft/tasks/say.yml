- name: Read the final status of the cluster
  ansible.builtin.command: hsraft status --output json
  register: hsraft_asked
  until: hsraft_asked.rc == 0
  retries: 5
  delay: 1
  changed_when: false
  failed_when: false
  check_mode: false
  run_once: true

- name: Show the status of the cluster
  ansible.builtin.debug:
    msg: "{{ [line] + status.reasons + status.summary.warnings + strangers }}"
  vars:
    status: "{{ hsraft_asked.stdout | from_json }}"
    line: >-
      {{ status.verdict }}: the leader is {{ status.leader }}; {{ status.summary.voters }} voters, of which
      {{ status.summary.can_lose | default('?') }} can fail; {{ status.nodes_online }} of {{ status.nodes }} nodes are online
    names: "{{ groups[hsraft_group] | map('extract', hostvars, 'hsraft_seen') | select('defined') | map(attribute='name') | list }}"
    strangers: >-
      {{ status.members | map(attribute='name') | difference(names)
         | map('regex_replace', '^(.*)$', '\1 is a member, but this run did not inspect it; to remove it permanently: hsraft member remove \1')
         | list }}
  run_once: true
  when: hsraft_asked.rc in [0, 1]
