# Installs Tailscale on the hosts of the group tailscale_clients and adds them to the tailnet.
#   ansible-playbook -i inventory.yml clients.yml
- name: Nodes of the tailnet
  hosts: tailscale_clients
  become: true
  roles:
    - tailscale_client
