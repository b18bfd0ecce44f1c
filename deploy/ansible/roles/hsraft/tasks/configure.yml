- name: Copy the server certificate
  ansible.builtin.copy:
    src: "{{ item.from }}"
    dest: "{{ hsraft_tls_dir }}/{{ item.to }}"
    owner: root
    group: hsraft
    mode: "0640"
  loop:
    - { from: "{{ hsraft_certificate }}", to: fullchain.pem }
    - { from: "{{ hsraft_certificate_key }}", to: privkey.pem }
  loop_control:
    label: "{{ item.to }}"
  # A diff would print the private key. A running member reloads renewed files within a minute.
  diff: false
  when: hsraft_tls_way == 'given'

- name: Write the configuration file
  ansible.builtin.template:
    src: config.yaml.j2
    dest: /etc/hsraft/config.yaml
    owner: root
    group: hsraft
    mode: "0640"
    validate: hsraft configtest --joining --config %s
  # It may hold secrets of an identity provider or a bucket.
  diff: false
