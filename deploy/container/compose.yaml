# One member on each of three machines: this file on all of them, the same join.pem, and an .env that differs in two lines.
# README.md beside it says how to begin.
name: hsraft

services:
  hsraft:
    image: ${IMAGE:-hsraft}
    container_name: hsraft
    restart: unless-stopped
    # SIGTERM sends clients elsewhere, within 10 s.
    stop_grace_period: 20s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # A client needs two. An engine without root cannot give more than `ulimit -Hn`.
    ulimits:
      nofile: ${OPEN_FILES:-1048576}
    environment:
      HSRAFT_MEMBERS: ${MEMBERS:?write into .env who the members are, such as MEMBERS=hs1=10.0.0.1,hs2=10.0.0.2,hs3=10.0.0.3}
      HSRAFT_CLUSTER_NAME: ${NAME:?write into .env which of them this machine is, such as NAME=hs1}
      HSRAFT_SERVER_URL: https://${SERVER:?write into .env under which name clients log in, such as SERVER=hs.example.com}
      HSRAFT_DNS_BASE_DOMAIN: ${BASE_DOMAIN:-tailnet.internal}
      HSRAFT_LISTEN_ADDR: ":8443"
      # The cluster fetches one certificate for all members. To bring your own: put HSRAFT_CLUSTER_CERTIFICATE_NAME in place of
      # these two, mount the files, then: docker exec hsraft hsraft cert set --cert … --key …
      HSRAFT_TLS_LETSENCRYPT_HOSTNAME: ${SERVER}
      HSRAFT_TLS_LETSENCRYPT_LISTEN: ":8080"
      # Clients reach the relay of this very machine.
      HSRAFT_DERP_SERVER_ENABLED: "true"
      HSRAFT_DERP_SERVER_STUN_LISTEN_ADDR: ":3478"
      HSRAFT_DERP_SERVER_IPV4: ${PUBLIC_IP:?write into .env under which address clients reach this machine, such as PUBLIC_IP=203.0.113.1}
      # Variables without a value here are passed on if .env sets them. Backups go to a bucket, or to a folder below /backup.
      HSRAFT_CLUSTER_BACKUP_DIR:
      HSRAFT_CLUSTER_BACKUP_URL:
      HSRAFT_CLUSTER_BACKUP_S3_ENDPOINT:
      HSRAFT_CLUSTER_BACKUP_S3_REGION:
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      # Restores a backup instead of creating a cluster. No effect while any member has data.
      HSRAFT_RESTORE:
      HSRAFT_RESTORE_FROM:
      HSRAFT_RESTORE_AT:
      HSRAFT_RESTORE_REPLACES:
    ports:
      - "443:8443"
      - "80:8080"
      - "3478:3478/udp"
      # For the other members alone: let the firewall say so.
      - "7443:7443"
      - "7444:7444"
      # Metrics, without authentication. For a Prometheus on another machine, set METRICS_IP in .env to this machine's
      # address in MEMBERS.
      - "${METRICS_IP:-127.0.0.1}:9090:9090"
    volumes:
      - data:/var/lib/hsraft
      - ./join.pem:/etc/hsraft/join/join.pem:ro
      - ./restore:/etc/hsraft/restore:ro
      - ${BACKUP_MOUNT:-./backup}:/backup

volumes:
  data:
