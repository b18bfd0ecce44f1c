# Creates and maintains a cluster on the hosts of the group hsraft. Run it again after every change to the inventory.
#   ansible-playbook -i inventory.yml hsraft.yml
- name: Members of the cluster
  hosts: hsraft
  become: true
  roles:
    - hsraft

- name: Relay hosts
  hosts: hsraft_relays
  become: true
  roles:
    - hsraft_relay
