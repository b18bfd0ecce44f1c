galaxy_info:
  role_name: hsraft_relay
  author: hsraft
  description: Relay hosts of an hsraft cluster, a control server for Tailscale clients
  license: MIT OR Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - { name: Debian, versions: [bookworm, trixie] }
    - { name: Ubuntu, versions: [jammy, noble] }
    - { name: EL, versions: ["9"] }
dependencies: []
