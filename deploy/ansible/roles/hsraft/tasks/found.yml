# An empty cluster would write to the same location, and its backups would count as the newest.
- name: Look for backups of an earlier cluster
  ansible.builtin.shell: "{{ hsraft_with_environment }} snapshot list --output json"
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
  # A package that cannot list the configured location yet complains about a missing <TARGET>.
  when:
    - hsraft_backups is not skipped
    - "'<TARGET>' not in hsraft_backups.stderr"
    - hsraft_backups.rc != 0 or hsraft_backups.stdout | from_json | length > 0

- name: Create the cluster on this host
  # Standard output contains a join token, so only standard error is shown, by the next task.
  ansible.builtin.command: hsraft init
  register: hsraft_begun
  no_log: true
  changed_when: true
  failed_when: false

- name: Report why the cluster was not created
  ansible.builtin.fail:
    msg: "{{ hsraft_begun.stderr | default(hsraft_begun.msg, true) }}"
  when: hsraft_begun.rc != 0
