- name: Look for a member's data
  ansible.builtin.stat:
    path: /var/lib/hsraft/identity
  register: hsraft_identity

- name: Start the existing member
  ansible.builtin.service:
    name: hsraft
    state: started
    enabled: true
  when: hsraft_identity.stat.exists
  # A failure to start is reported below, for all hosts together.
  failed_when: false

- name: Read the status of the cluster
  ansible.builtin.command: hsraft status --output json
  register: hsraft_asked
  when: hsraft_identity.stat.exists
  # 0: healthy, 1: degraded, 3: no quorum. After a start a leader is elected within seconds.
  until: hsraft_asked.rc in [0, 1]
  retries: 10
  delay: 1
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the last error of a member that does not respond
  ansible.builtin.command: journalctl --identifier hsraft --priority err --lines 1 --output cat --no-pager
  register: hsraft_last_words
  when:
    - hsraft_identity.stat.exists
    - hsraft_asked.rc not in [0, 1, 3]
  changed_when: false
  failed_when: false
  check_mode: false

- name: Record the state of this host
  ansible.builtin.set_fact:
    hsraft_seen:
      name: "{{ hsraft_name }}"
      data: "{{ hsraft_identity.stat.exists }}"
      status: "{{ hsraft_asked.stdout | from_json if hsraft_asked.rc | default(12) in [0, 1, 3] else {} }}"
      why: "{{ hsraft_last_words.stdout | default('') | trim }}"

- name: Decide what to do with each host
  ansible.builtin.set_fact:
    hsraft_plan: "{{ groups[hsraft_group] | hsraft_plan(hostvars, ansible_play_hosts, hsraft_replace) }}"

- name: Report why the run cannot continue
  ansible.builtin.fail:
    msg: "{{ hsraft_plan.stop }}"
  when: hsraft_plan.stop != ''
  run_once: true
