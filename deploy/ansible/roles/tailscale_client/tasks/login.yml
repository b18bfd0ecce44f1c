- name: Require a pre-auth key
  ansible.builtin.assert:
    that: tailscale_client_auth_key | length > 0
    quiet: true
    fail_msg: >-
      this host is not logged in; set tailscale_client_auth_key to a key from: hsraft preauthkeys create --user prod

# Only the name of a file is on the command line, which others on the machine can read.
- name: Log in with the key
  block:
    - name: Write the key to a file
      ansible.builtin.copy:
        content: "{{ tailscale_client_auth_key }}"
        dest: /run/tailscale-auth-key
        owner: root
        group: root
        mode: "0600"
      no_log: true

    - name: Log in
      ansible.builtin.command:
        argv: >-
          {{ ['tailscale', 'up', '--login-server=' ~ tailscale_client_login_server, '--auth-key=file:/run/tailscale-auth-key',
              '--hostname=' ~ tailscale_client_name, '--timeout=60s']
             + (['--advertise-tags=' ~ tailscale_client_tags | join(',')] if tailscale_client_tags else [])
             + tailscale_client_settings }}
      changed_when: true
  always:
    - name: Delete the key file
      ansible.builtin.file:
        path: /run/tailscale-auth-key
        state: absent
      changed_when: false
