hsraft_relay_name: "{{ inventory_hostname_short }}"
# The member on which the token is created.
hsraft_relay_member: "{{ groups['hsraft'] | first }}"
hsraft_package: "{{ hostvars[hsraft_relay_member].hsraft_package | default('hsraft') }}"
# Further arguments of "hsraft cluster relays join". They apply only when the host joins.
hsraft_relay_arguments: []
