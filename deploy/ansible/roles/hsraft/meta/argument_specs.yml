argument_specs:
  main:
    short_description: Brings the machines of a group to one serving cluster, and keeps them there
    options:
      hsraft_url:
        required: true
        description: Where clients log in, such as https://hs.example.com. All members answer under it.
      hsraft_package:
        description: A .deb or .rpm on this machine, or the name of a package that the members' repositories have.
      hsraft_certificate:
        description: A certificate for that name with its chain, PEM, on this machine. Without it one is fetched from Let's Encrypt.
      hsraft_certificate_key:
        description: Its key, PEM, on this machine.
      hsraft_plain_http:
        type: bool
        description: Something in front of the members speaks TLS to clients; they listen on port 8080 without it.
      hsraft_config:
        type: dict
        description: More keys of the configuration file, the same for all members. They win over what the role writes.
      hsraft_host_config:
        type: dict
        description: Keys for one machine alone, such as cluster.peer_advertise_addr. They win over all others.
      hsraft_name:
        description: What the member is called; without it what the inventory calls the machine.
      hsraft_group:
        description: The group of the inventory that has all members and nobody else.
      hsraft_replace:
        description: The name of a member that is gone for good, and whose place this machine of the same name takes.
      hsraft_restart_wait:
        description: How long a member waits for its turn to restart.
      hsraft_restore:
        type: bool
        description: If no machine has a member's data, restore the newest backup instead of creating an empty cluster.
      hsraft_restore_from:
        description: A file, a folder or s3://bucket/prefix, as the first machine sees it; by default the configured location.
      hsraft_restore_at:
        description: Restore the state at this time, such as 2026-09-01T10:00:00Z.
      hsraft_recovery_key_file:
        description: A file on this machine with the recovery key; it may be encrypted with Ansible Vault.
      hsraft_new_cluster:
        type: bool
        description: Create an empty cluster although the configured backup location holds backups, or cannot be read.
