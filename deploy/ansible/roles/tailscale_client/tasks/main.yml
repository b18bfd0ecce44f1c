- name: Validate the inventory
  ansible.builtin.assert:
    that: tailscale_client_login_server is match('https?://')
    quiet: true
    fail_msg: tailscale_client_login_server must be a URL, such as https://hs.example.com

- name: Install Tailscale
  ansible.builtin.import_tasks: install.yml

- name: Start tailscaled
  ansible.builtin.service:
    name: tailscaled
    state: started
    enabled: true

- name: Check whether the host is logged in
  ansible.builtin.command: tailscale status --json
  register: tailscale_client_status
  until: tailscale_client_status.rc == 0 and (tailscale_client_status.stdout | from_json).BackendState not in ['NoState', 'Starting']
  retries: 20
  delay: 1
  changed_when: false
  check_mode: false

- name: Read the client's settings
  ansible.builtin.command: tailscale debug prefs
  register: tailscale_client_before
  changed_when: false
  check_mode: false

- name: Log in
  ansible.builtin.include_tasks: login.yml
  when: (tailscale_client_status.stdout | from_json).BackendState != 'Running'

- name: Stop if the host is in another tailnet
  ansible.builtin.fail:
    msg: >-
      this host is logged in at {{ server }}; to move it to {{ tailscale_client_login_server }}, run tailscale logout on it,
      then run this playbook again with a pre-auth key
  vars:
    server: "{{ (tailscale_client_before.stdout | from_json).ControlURL }}"
  when:
    - (tailscale_client_status.stdout | from_json).BackendState == 'Running'
    - server | regex_replace('/+$', '') != tailscale_client_login_server | regex_replace('/+$', '')

# Tags are requested at a login only, and a new login would cut a connection that goes through the tailnet.
- name: Report tags that were not applied
  ansible.builtin.fail:
    msg: >-
      tailscale_client_tags was not applied: this host is logged in with {{ current | join(', ') or 'no tags' }}; set them on
      a member with hsraft nodes tag, or run tailscale logout here and this playbook again, with a key
  vars:
    current: "{{ (tailscale_client_status.stdout | from_json).Self.Tags | default([], true) }}"
    requested: "{{ (tailscale_client_before.stdout | from_json).AdvertiseTags | default([], true) }}"
  when:
    - (tailscale_client_status.stdout | from_json).BackendState == 'Running'
    - tailscale_client_tags | symmetric_difference(requested) | length > 0
    - tailscale_client_tags | symmetric_difference(current) | length > 0
  ignore_errors: true

- name: Apply the settings
  ansible.builtin.command:
    argv: >-
      {{ ['tailscale', 'set', '--hostname=' ~ tailscale_client_name] + tailscale_client_settings
         + ['--webclient=' ~ (tailscale_client_metrics | bool | string | lower)] }}
  changed_when: false

- name: Check whether the settings changed
  ansible.builtin.command: tailscale debug prefs
  register: tailscale_client_after
  changed_when: tailscale_client_after.stdout != tailscale_client_before.stdout
  check_mode: false

- name: Set up the watchdog
  ansible.builtin.import_tasks: watchdog.yml

- name: Wait until the node is online
  ansible.builtin.command: tailscale status --json
  register: tailscale_client_status
  until: (tailscale_client_status.stdout | from_json).Self.Online
  retries: 30
  delay: 1
  changed_when: false
  when: not ansible_check_mode

- name: Show the node's addresses
  ansible.builtin.debug:
    msg: "{{ (tailscale_client_status.stdout | from_json).TailscaleIPs | join(', ') }}"
  when: not ansible_check_mode
