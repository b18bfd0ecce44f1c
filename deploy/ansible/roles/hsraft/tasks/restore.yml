- name: Check the variables of the restore
  ansible.builtin.assert:
    that:
      - hsraft_recovery_key_file | length > 0
      - not hsraft_new_cluster | bool
    quiet: true
    fail_msg: hsraft_restore needs hsraft_recovery_key_file, and cannot be combined with hsraft_new_cluster

- name: Restore the backup
  block:
    # /run is in memory, so the key reaches no disk of the member.
    - name: Copy the recovery key
      ansible.builtin.copy:
        content: "{{ lookup('file', hsraft_recovery_key_file) }}"
        dest: /run/hsraft-recovery-key
        owner: root
        group: root
        mode: "0600"
      no_log: true

    - name: Restore into the data directory
      ansible.builtin.shell: >-
        {{ hsraft_with_environment }} backup restore
        {{ hsraft_restore_from | quote if hsraft_restore_from else '' }}
        {{ '--at ' ~ hsraft_restore_at | quote if hsraft_restore_at else '' }}
        --data-dir /var/lib/hsraft --name {{ hsraft_name }} --recovery-key-file /run/hsraft-recovery-key
      register: hsraft_restored
      changed_when: true
  always:
    - name: Delete the recovery key
      ansible.builtin.file:
        path: /run/hsraft-recovery-key
        state: absent
      changed_when: false

- name: Report what was restored
  ansible.builtin.debug:
    msg: "{{ hsraft_restored.stderr_lines + hsraft_restored.stdout_lines[:2] }}"
  when: not ansible_check_mode
