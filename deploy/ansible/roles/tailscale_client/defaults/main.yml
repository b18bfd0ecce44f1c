# The fallbacks keep inventories working that use the variables of older roles.
tailscale_client_login_server: "{{ headscale_url | default('') }}"
tailscale_client_auth_key: "{{ headscale_authkey | default('') }}"
tailscale_client_tags: "{{ tailscale_tags | default([]) }}"
tailscale_client_name: "{{ inventory_hostname.split('.')[0] }}"
tailscale_client_settings: [--accept-routes]
tailscale_client_metrics: false
tailscale_client_watchdog: false
tailscale_client_watchdog_addresses: []
tailscale_client_package: tailscale
tailscale_client_repository: https://pkgs.tailscale.com/stable
