# An example inventory. Host names become member names. docs/get-started/ansible.md lists all variables.
hsraft:
  hosts:
    hs1: { ansible_host: 10.0.0.1 }
    hs2: { ansible_host: 10.0.0.2 }
    hs3: { ansible_host: 10.0.0.3 }
  vars:
    hsraft_url: https://hs.example.com
    # The output of `make package`. Replace it with the path of a downloaded package, or a package name in your repository.
    hsraft_package: "{{ query('fileglob', playbook_dir ~ '/../../dist/hsraft_*_amd64.deb') | sort | last }}"
    hsraft_config:
      # Metrics need no authentication, so open this port to Prometheus only.
      metrics_listen_addr: 0.0.0.0:9090

# Optional hosts that run only a relay: docs/cluster/derp.md#add-a-relay-host
hsraft_relays:
  hosts: {}

tailscale_clients:
  hosts:
    web1: { ansible_host: 10.0.1.1 }
  vars:
    tailscale_client_login_server: https://hs.example.com
    # Create the key with: hsraft preauthkeys create --user prod --reusable --expiration 24h
    tailscale_client_auth_key: "{{ lookup('env', 'TAILSCALE_AUTH_KEY') }}"
