# No task here restarts a member. restart.yml does that, one member at a time.
- name: Create the directory for the package
  ansible.builtin.file:
    path: /var/cache/hsraft
    state: directory
    owner: root
    group: root
    mode: "0755"
  when: hsraft_package is search('\.(deb|rpm)$')

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ hsraft_package }}"
    dest: /var/cache/hsraft/hsraft.{{ hsraft_package.split('.')[-1] }}
    owner: root
    group: root
    mode: "0644"
  when: hsraft_package is search('\.(deb|rpm)$')

- name: Install the .deb
  ansible.builtin.apt:
    deb: /var/cache/hsraft/hsraft.deb
    install_recommends: false
    # A rollback is possible until the upgrade is finalized.
    allow_downgrade: true
  when: hsraft_package is search('\.deb$')

- name: Install the .rpm
  ansible.builtin.dnf:
    name: /var/cache/hsraft/hsraft.rpm
    disable_gpg_check: true
    allow_downgrade: true
  when: hsraft_package is search('\.rpm$')

- name: Install from the host's repositories
  ansible.builtin.package:
    name: "{{ hsraft_package }}"
    state: present
  when: hsraft_package is not search('\.(deb|rpm)$')
