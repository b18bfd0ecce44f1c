hsraft_host: "{{ hsraft_url | urlsplit('hostname') | default('', true) }}"
hsraft_is_https: "{{ hsraft_url is match('https://') }}"
hsraft_port: "{{ hsraft_url | urlsplit('port') | default(443 if hsraft_url is match('https://') else 80, true) }}"
hsraft_tls_dir: /etc/hsraft/tls

# Which of the three ways to a certificate; none where the members speak plain HTTP.
hsraft_tls_keys:
  given:
    tls_cert_path: "{{ hsraft_tls_dir }}/fullchain.pem"
    tls_key_path: "{{ hsraft_tls_dir }}/privkey.pem"
  fetched:
    tls_letsencrypt_hostname: "{{ hsraft_host }}"
  none: {}
hsraft_tls_way: >-
  {{ 'none' if hsraft_plain_http | bool or hsraft_url is not match('https://')
     else 'given' if hsraft_certificate else 'fetched' }}

# A sibling of the server's name: nodes' names must not hide it.
hsraft_parent_domain: >-
  {{ hsraft_host.split('.')[1:] | join('.') if hsraft_host.split('.') | length > 2 else hsraft_host }}
hsraft_file_keys:
  server_url: "{{ hsraft_url | regex_replace('/+$', '') }}"
  listen_addr: "0.0.0.0:{{ 8080 if hsraft_plain_http | bool and hsraft_url is match('https://') else hsraft_port }}"
  metrics_listen_addr: 127.0.0.1:9090
  grpc_listen_addr: 127.0.0.1:50443
  unix_socket: /run/hsraft/hsraft.sock
  unix_socket_permission: "0770"
  dns:
    base_domain: "tailnet.{{ hsraft_parent_domain }}"
  derp:
    server:
      enabled: "{{ hsraft_url is match('https://') }}"
      stun_listen_addr: 0.0.0.0:3478
  cluster:
    name: "{{ hsraft_name }}"
hsraft_file: >-
  {{ hsraft_file_keys | combine(hsraft_tls_keys[hsraft_tls_way], hsraft_config, hsraft_host_config, recursive=True) }}

# The credentials of a bucket are in the service's environment.
hsraft_with_environment: set -a; [ ! -e /etc/default/hsraft ] || . /etc/default/hsraft; exec hsraft
