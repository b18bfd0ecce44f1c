- name: Check the URL for the watchdog
  ansible.builtin.assert:
    that: tailscale_client_login_server is match('https://')
    quiet: true
    fail_msg: tailscale_client_watchdog needs an https:// URL in tailscale_client_login_server
  when: tailscale_client_watchdog | bool

- name: Install the watchdog
  ansible.builtin.copy:
    src: "{{ item.src | default(omit) }}"
    content: "{{ item.content | default(omit) }}"
    dest: "{{ item.dest }}"
    mode: "{{ item.mode | default('0644') }}"
  loop:
    - { src: hsraft-watchdog.sh, dest: /usr/local/sbin/hsraft-watchdog, mode: "0755" }
    - { src: hsraft-watchdog.service, dest: /etc/systemd/system/hsraft-watchdog.service }
    - content: "MEMBERS={{ tailscale_client_login_server }} {{ tailscale_client_watchdog_addresses | join(' ') }}\n"
      dest: /etc/default/hsraft-watchdog
  register: tailscale_client_watchdog_files
  when: tailscale_client_watchdog | bool

- name: Look for the watchdog's unit
  ansible.builtin.stat:
    path: /etc/systemd/system/hsraft-watchdog.service
  register: tailscale_client_watchdog_unit

- name: Start or stop the watchdog
  ansible.builtin.systemd:
    name: hsraft-watchdog
    daemon_reload: "{{ tailscale_client_watchdog_files is changed }}"
    enabled: "{{ tailscale_client_watchdog | bool }}"
    state: >-
      {{ 'restarted' if tailscale_client_watchdog_files is changed else 'started' if tailscale_client_watchdog | bool else 'stopped' }}
  when: tailscale_client_watchdog_unit.stat.exists
