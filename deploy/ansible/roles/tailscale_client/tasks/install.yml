- name: Install from a package file
  when: tailscale_client_package is search('\.(deb|rpm)$')
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ tailscale_client_package }}"
        dest: /var/cache/tailscale.{{ tailscale_client_package.split('.')[-1] }}
        owner: root
        group: root
        mode: "0644"

    - name: Install the .deb
      ansible.builtin.apt:
        deb: /var/cache/tailscale.deb
        install_recommends: false
      when: tailscale_client_package is search('\.deb$')

    - name: Install the .rpm
      ansible.builtin.dnf:
        name: /var/cache/tailscale.rpm
        disable_gpg_check: true
      when: tailscale_client_package is search('\.rpm$')

- name: Install from a repository
  when: tailscale_client_package is not search('\.(deb|rpm)$')
  block:
    - name: Add the signing key of the repository
      ansible.builtin.get_url:
        url: "{{ source }}.noarmor.gpg"
        dest: /usr/share/keyrings/tailscale-archive-keyring.gpg
        owner: root
        group: root
        mode: "0644"
      vars:
        source: "{{ tailscale_client_repository }}/{{ ansible_facts.distribution | lower }}/{{ ansible_facts.distribution_release }}"
      when: ansible_facts.os_family == 'Debian' and tailscale_client_repository

    - name: Add the apt repository
      ansible.builtin.copy:
        content: >
          deb [signed-by=/usr/share/keyrings/tailscale-archive-keyring.gpg]
          {{ tailscale_client_repository }}/{{ ansible_facts.distribution | lower }} {{ ansible_facts.distribution_release }} main
        dest: /etc/apt/sources.list.d/tailscale.list
        owner: root
        group: root
        mode: "0644"
      register: tailscale_client_source
      when: ansible_facts.os_family == 'Debian' and tailscale_client_repository

    - name: Install Tailscale with apt
      ansible.builtin.apt:
        name: "{{ tailscale_client_package }}"
        update_cache: "{{ tailscale_client_source is changed }}"
      when: ansible_facts.os_family == 'Debian'

    - name: Add the dnf repository
      ansible.builtin.get_url:
        url: "{{ tailscale_client_repository }}/rhel/{{ ansible_facts.distribution_major_version }}/tailscale.repo"
        dest: /etc/yum.repos.d/tailscale.repo
        owner: root
        group: root
        mode: "0644"
      when: ansible_facts.os_family == 'RedHat' and tailscale_client_repository

    - name: Install Tailscale with dnf
      ansible.builtin.dnf:
        name: "{{ tailscale_client_package }}"
      when: ansible_facts.os_family == 'RedHat'
