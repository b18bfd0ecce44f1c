galaxy_info:
  role_name: tailscale_client
  author: hsraft
  description: Installs Tailscale and adds the host to a tailnet
  license: MIT OR Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - { name: Debian, versions: [bookworm, trixie] }
    - { name: Ubuntu, versions: [jammy, noble] }
    - { name: EL, versions: ["9"] }
dependencies: []
