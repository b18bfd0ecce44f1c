# Runs one member on each of three hosts. Every host has this file, the same join.pem, and its own .env.
# See docs/get-started/docker.md.
name: hsraft

services:
  hsraft:
    image: ${IMAGE:-hsraft}
    container_name: hsraft
    restart: unless-stopped
    # On SIGTERM, the member moves its clients to the other members within 10 s.
    stop_grace_period: 20s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Each client needs two open files. A rootless engine cannot grant more than `ulimit -Hn`.
    ulimits:
      nofile: ${OPEN_FILES:-1048576}
    environment:
      HSRAFT_MEMBERS: ${MEMBERS:?list all members in .env, for example MEMBERS=hs1=10.0.0.1,hs2=10.0.0.2,hs3=10.0.0.3}
      HSRAFT_CLUSTER_NAME: ${NAME:?set the name of this member in .env, for example NAME=hs1}
      HSRAFT_SERVER_URL: https://${SERVER:?set the DNS name of the server in .env, for example SERVER=hs.example.com}
      HSRAFT_DNS_BASE_DOMAIN: ${BASE_DOMAIN:-tailnet.internal}
      HSRAFT_LISTEN_ADDR: ":8443"
      # The cluster obtains one certificate for all members. To use your own, replace these two variables with
      # HSRAFT_CLUSTER_CERTIFICATE_NAME, mount the files, and run: docker exec hsraft hsraft cluster cert set --cert … --key …
      HSRAFT_TLS_LETSENCRYPT_HOSTNAME: ${SERVER}
      HSRAFT_TLS_LETSENCRYPT_LISTEN: ":8080"
      # The DERP relay of this member.
      HSRAFT_DERP_SERVER_ENABLED: "true"
      HSRAFT_DERP_SERVER_STUN_LISTEN_ADDR: ":3478"
      HSRAFT_DERP_SERVER_IPV4: ${PUBLIC_IP:?set the public address of this host in .env, for example PUBLIC_IP=203.0.113.1}
      # Variables without a value here are passed on if .env sets them. Backups go to a bucket, or to a directory below /backup.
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
      # Only the other members need these two ports. Restrict them with a firewall.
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
