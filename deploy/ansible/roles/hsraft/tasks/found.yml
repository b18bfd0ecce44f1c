# An empty cluster would write to the same location, and its backups would count as the newest.
- name: Look for backups of an earlier cluster
  ansible.builtin.shell: "{{ hsraft_with_environment }} backup list --output json"
  register: hsraft_backups
  changed_when: false
  failed_when: false
  when:
    - hsraft_file.cluster.backup_dir | default('') or hsraft_file.cluster.backup_url | default('')
    - not hsraft_new_cluster | bool

- name: Refuse to create an empty cluster where backups exist
  ansible.builtin.fail:
    msg: >-
      no host has a member's data, and
      {{ 'there are backups in ' ~ hsraft_backups.stdout | from_json | map(attribute='repository') | unique | join(', ')
         if hsraft_backups.rc == 0 else 'the backup location cannot be read: ' ~ hsraft_backups.stderr }};
      no cluster was created; to restore: -e hsraft_restore=true -e hsraft_recovery_key_file=FILE; to create an empty cluster:
      -e hsraft_new_cluster=true
  when:
    - hsraft_backups is not skipped
    - hsraft_backups.rc != 0 or hsraft_backups.stdout | from_json | length > 0

- name: Create the cluster on this host
  # Standard output contains a join token, so only standard error is shown, without the recovery key.
  ansible.builtin.command: hsraft init
  register: hsraft_begun
  no_log: true
  changed_when: true
  failed_when: false

- name: Report why the cluster was not created
  ansible.builtin.fail:
    msg: "{{ hsraft_begun.stderr | default(hsraft_begun.msg, true) | regex_replace('hsrk1-[A-Za-z0-9-]+', 'hsrk1-…') }}"
  when: hsraft_begun.rc != 0

- name: Write the recovery key to /root/hsraft-recovery-key.txt; move it away from the members
  ansible.builtin.copy:
    content: "{{ hsraft_begun.stderr | regex_search('hsrk1-[A-Za-z0-9-]+') }}\n"
    dest: /root/hsraft-recovery-key.txt
    mode: "0600"
  no_log: true
  # A restored cluster keeps its key.
  when: hsraft_begun.stderr is search('hsrk1-[A-Za-z0-9-]+')
