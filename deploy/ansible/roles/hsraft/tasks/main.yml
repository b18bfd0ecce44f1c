- name: Check what the inventory says
  ansible.builtin.assert:
    that:
      - hsraft_url is match('https?://[^/]+/*$')
      - hsraft_name is match('^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$')
      - inventory_hostname in groups[hsraft_group]
      - (hsraft_certificate | length > 0) == (hsraft_certificate_key | length > 0)
    quiet: true
    fail_msg: >-
      hsraft_url is a URL without a path, such as https://hs.example.com; hsraft_name has small letters, digits and hyphens;
      the machine is in the group {{ hsraft_group }}; a certificate comes with its key

- name: Refuse variables of a restore that was not asked for
  vars:
    hsraft_problem: >-
      {{ hsraft_restore | bool | hsraft_restore_problem(hsraft_recovery_key_file, hsraft_restore_from, hsraft_restore_at) }}
  ansible.builtin.fail:
    msg: "{{ hsraft_problem }}"
  when: hsraft_problem | length > 0
  any_errors_fatal: true

- name: Install the program
  ansible.builtin.import_tasks: install.yml

- name: Write the configuration
  ansible.builtin.import_tasks: configure.yml

- name: Look at all machines
  ansible.builtin.import_tasks: look.yml

- name: Found the cluster
  ansible.builtin.include_tasks: found.yml
  when: hsraft_plan.found == inventory_hostname and not hsraft_restore | bool

- name: Restore the cluster
  ansible.builtin.include_tasks: restore.yml
  when: hsraft_plan.found == inventory_hostname and hsraft_restore | bool

- name: Say that nothing is restored
  ansible.builtin.debug:
    msg: hsraft_restore is ignored, because the cluster exists
  when: hsraft_plan.found == '' and hsraft_restore | bool
  run_once: true

# Otherwise the other machines would look again, and report that the first one was not reached.
- name: Stop if there is no cluster
  ansible.builtin.fail:
    msg: there is no cluster to join; see the error of {{ hsraft_plan.found }}
  when: hsraft_plan.found not in ansible_play_hosts + ['']

- name: Look again, now that there is a cluster
  ansible.builtin.include_tasks: look.yml
  when: hsraft_plan.found != ''

- name: Say what keeps this machine out
  ansible.builtin.fail:
    msg: "{{ hsraft_plan.problems[inventory_hostname] }}"
  when: inventory_hostname in hsraft_plan.problems

- name: Bring this machine in
  ansible.builtin.include_tasks: join.yml
  when: inventory_hostname in hsraft_plan.join + hsraft_plan.replace

- name: Restart members that need it, in turn
  ansible.builtin.include_tasks: restart.yml
  when: hsraft_seen.status is truthy

- name: Say how the cluster is
  ansible.builtin.import_tasks: say.yml
