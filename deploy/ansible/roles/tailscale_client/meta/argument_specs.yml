argument_specs:
  main:
    short_description: Installs Tailscale, logs in with a key, and waits until the node is online
    options:
      tailscale_client_login_server:
        description: The URL of the cluster, such as https://hs.example.com.
      tailscale_client_auth_key:
        description: A pre-auth key. It is needed only for hosts that are not logged in.
      tailscale_client_name:
        description: The name of the node.
      tailscale_client_tags:
        type: list
        elements: str
        description: Tags to request at login, such as tag:web.
      tailscale_client_settings:
        type: list
        elements: str
        description: Flags that both tailscale up and tailscale set accept.
      tailscale_client_metrics:
        type: bool
        description: Serve the client's metrics to the tailnet, on port 5252.
      tailscale_client_watchdog:
        type: bool
        description: Run a service that resets tailscaled's connections to a member that has stopped answering.
      tailscale_client_watchdog_addresses:
        type: list
        elements: str
        description: Addresses of members that are not in the DNS records of the login server.
      tailscale_client_package:
        description: The name of the package in the repository, or a .deb or .rpm on the control host.
      tailscale_client_repository:
        description: Tailscale's package repository, or a mirror of it. Leave it empty if the host already has one.
