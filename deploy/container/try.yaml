# Runs a test cluster of three members on one host. Build the image first (build.sh or the Dockerfile), then run:
#   docker compose -f try.yaml up -d
#   docker compose -f try.yaml exec hs1 hsraft member list
# Clients on this host log in at http://127.0.0.1:8081. To delete the cluster and its data: docker compose -f try.yaml down -v
name: hsraft-try

x-environment: &environment
  HSRAFT_SERVER_URL: http://127.0.0.1:8081
  HSRAFT_MEMBERS: hs1 hs2 hs3
  # For tests only: accept a slow disk, and let clients skip the verification of the relays' certificates.
  HSRAFT_CLUSTER_TIMING_CHECK: warn
  HSRAFT_CLUSTER_DERP_LISTEN_ADDR: ":8443"
  HSRAFT_CLUSTER_DERP_HOST_NAME: 127.0.0.1
  HSRAFT_CLUSTER_DERP_INSECURE_FOR_TESTS: "true"

x-member: &member
  image: ${IMAGE:-hsraft}
  restart: unless-stopped
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  hs1:
    <<: *member
    hostname: hs1
    environment: { <<: *environment, HSRAFT_CLUSTER_DERP_PORT: "8441" }
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:8441:8443"]
    # The secret that all members share is created by the first that starts.
    volumes: ["hs1:/var/lib/hsraft", "join:/etc/hsraft/join"]
  hs2:
    <<: *member
    hostname: hs2
    environment: { <<: *environment, HSRAFT_CLUSTER_DERP_PORT: "8442" }
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:8442:8443"]
    volumes: ["hs2:/var/lib/hsraft", "join:/etc/hsraft/join"]
  hs3:
    <<: *member
    hostname: hs3
    environment: { <<: *environment, HSRAFT_CLUSTER_DERP_PORT: "8443" }
    ports: ["127.0.0.1:8083:8080", "127.0.0.1:8443:8443"]
    volumes: ["hs3:/var/lib/hsraft", "join:/etc/hsraft/join"]

volumes:
  hs1:
  hs2:
  hs3:
  join:
