hsraft_group: hsraft
hsraft_name: "{{ inventory_hostname.split('.')[0] | lower }}"
hsraft_package: hsraft
hsraft_certificate: ""
hsraft_certificate_key: ""
hsraft_plain_http: false
hsraft_config: {}
hsraft_host_config: {}
hsraft_replace: ""
hsraft_restart_wait: 10m
hsraft_restore: false
hsraft_restore_from: ""
hsraft_restore_at: ""
hsraft_recovery_key_file: ""
hsraft_new_cluster: false
