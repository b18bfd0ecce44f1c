argument_specs:
  main:
    short_description: Creates and maintains an hsraft cluster on the hosts of a group
    options:
      hsraft_url:
        required: true
        description: The URL that clients connect to, such as https://hs.example.com. All members serve it.
      hsraft_package:
        description: A .deb or .rpm on the control host, or the name of a package in the members' repositories.
      hsraft_certificate:
        description: The certificate chain (PEM) on the control host. By default, the cluster uses Let's Encrypt.
      hsraft_certificate_key:
        description: The certificate's private key (PEM) on the control host.
      hsraft_plain_http:
        type: bool
        description: Serve plain HTTP on port 8080, behind a proxy that terminates TLS.
      hsraft_config:
        type: dict
        description: Additional settings for all members. They override the settings that the role writes.
      hsraft_host_config:
        type: dict
        description: Settings for one host, such as cluster.peer_advertise_addr. They override all others.
      hsraft_name:
        description: The name of the member. The default is the host's name in the inventory.
      hsraft_group:
        description: The inventory group that contains all members and no other hosts.
      hsraft_replace:
        description: The name of a permanently failed member, which the host of the same name replaces.
      hsraft_restart_wait:
        description: How long a member waits for its turn to restart.
      hsraft_restore:
        type: bool
        description: If no host has a member's data, restore the newest backup instead of creating an empty cluster.
      hsraft_restore_from:
        description: A file or directory on the first host, or s3://bucket/prefix. The default is the configured location.
      hsraft_restore_at:
        description: Restore the state at this time, such as 2026-09-01T10:00:00Z.
      hsraft_recovery_key_file:
        description: A file on the control host with the recovery key. It can be encrypted with Ansible Vault.
      hsraft_new_cluster:
        type: bool
        description: Create an empty cluster although the configured backup location holds backups, or cannot be read.
