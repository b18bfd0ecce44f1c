# The default configuration of the image. Override single-valued settings with environment variables, such as
# HSRAFT_SERVER_URL or HSRAFT_LOG_LEVEL, or mount your own file at /etc/hsraft/config.yaml.
# All settings are listed in /usr/share/doc/hsraft/config.yaml.
listen_addr: ":8080"
metrics_listen_addr: ":9090"
dns:
  base_domain: tailnet.internal
