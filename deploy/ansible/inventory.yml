# An example; the names of the machines are the names of the members. Every variable: README.md
hsraft:
  hosts:
    hs1: { ansible_host: 10.0.0.1 }
    hs2: { ansible_host: 10.0.0.2 }
    hs3: { ansible_host: 10.0.0.3 }
  vars:
    hsraft_url: https://hs.example.com
    # From `make package`; or the name of a package that a repository of yours has.
    hsraft_package: "{{ query('fileglob', playbook_dir ~ '/../../dist/hsraft_*_amd64.deb') | sort | last }}"
    hsraft_config:
      # Where Prometheus finds the members' metrics; open it to that machine only.
      metrics_listen_addr: 0.0.0.0:9090

tailscale_clients:
  hosts:
    web1: { ansible_host: 10.0.1.1 }
  vars:
    tailscale_client_login_server: https://hs.example.com
    # hsraft preauthkeys create --user prod --reusable --expiration 24h; keep it in a vault.
    tailscale_client_auth_key: "{{ lookup('env', 'TAILSCALE_AUTH_KEY') }}"
