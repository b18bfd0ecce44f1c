- name: Validate the inventory
  ansible.builtin.assert:
    that:
      - hsraft_url is match('https?://[^/]+/*$')
      - hsraft_name is match('^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$')
      - inventory_hostname in groups[hsraft_group]
      - (hsraft_certificate | length > 0) == (hsraft_certificate_key | length > 0)
    quiet: true
    fail_msg: >-
      hsraft_url must be a URL without a path, such as https://hs.example.com; hsraft_name must consist of lowercase letters,
      digits and hyphens; the host must be in the group {{ hsraft_group }}; a certificate must be set together with its key

- name: Reject restore variables unless hsraft_restore is set
  vars:
    hsraft_problem: >-
      {{ hsraft_restore | bool | hsraft_restore_problem(hsraft_recovery_key_file, hsraft_restore_from, hsraft_restore_at) }}
  ansible.builtin.fail:
    msg: "{{ hsraft_problem }}"
  when: hsraft_problem | length > 0
  any_errors_fatal: true

- name: Install hsraft
  ansible.builtin.import_tasks: install.yml

- name: Write the configuration
  ansible.builtin.import_tasks: configure.yml

- name: Inspect all hosts
  ansible.builtin.import_tasks: look.yml

- name: Create the cluster
  ansible.builtin.include_tasks: found.yml
  when: hsraft_plan.found == inventory_hostname and not hsraft_restore | bool

- name: Restore the cluster
  ansible.builtin.include_tasks: restore.yml
  when: hsraft_plan.found == inventory_hostname and hsraft_restore | bool

- name: Report that nothing is restored
  ansible.builtin.debug:
    msg: hsraft_restore is ignored, because the cluster exists
  when: hsraft_plan.found == '' and hsraft_restore | bool
  run_once: true

# Otherwise the other machines would look again, and report that the first one was not reached.
- name: Stop if there is no cluster
  ansible.builtin.fail:
    msg: there is no cluster to join; see the error of {{ hsraft_plan.found }}
  when: hsraft_plan.found not in ansible_play_hosts + ['']

- name: Inspect all hosts again, now that the cluster exists
  ansible.builtin.include_tasks: look.yml
  when: hsraft_plan.found != ''

- name: Report why this host cannot join
  ansible.builtin.fail:
    msg: "{{ hsraft_plan.problems[inventory_hostname] }}"
  when: inventory_hostname in hsraft_plan.problems

- name: Add this host to the cluster
  ansible.builtin.include_tasks: join.yml
  when: inventory_hostname in hsraft_plan.join + hsraft_plan.replace

- name: Restart outdated members one at a time
  ansible.builtin.include_tasks: restart.yml
  when: hsraft_seen.status is truthy

- name: Report the status of the cluster
  ansible.builtin.import_tasks: say.yml
