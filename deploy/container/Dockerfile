# Builds the image with Docker:
#   docker build -t hsraft -f deploy/container/Dockerfile .
# It uses the newest .deb in dist/. If there is none, it runs `make package`, which compiles hsraft from source.
# To build without Docker, run deploy/container/build.sh, which uses the part below "FROM scratch".
ARG BUILDER=docker.io/library/rust:1-bookworm
FROM ${BUILDER} AS build
WORKDIR /src
COPY . .
RUN set -eu; \
    package() { ls -t dist/hsraft_*_"$(dpkg --print-architecture)".deb 2>/dev/null | head -n 1; }; \
    [ -n "$(package)" ] || make package; \
    apt-get update -q; \
    apt-get install -y -q --no-install-recommends busybox ca-certificates openssl socat tini; \
    deploy/container/rootfs.sh "$(package)" /image

FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.title="hsraft" \
    org.opencontainers.image.description="Control server for Tailscale clients that does not go down" \
    org.opencontainers.image.licenses="MIT OR Apache-2.0"
USER 10001:10001
# Clients, metrics, Raft, coordination between start scripts, STUN.
EXPOSE 8080 9090 7443 7444 3478/udp
VOLUME /var/lib/hsraft
# Checks that the member serves clients. A member without a quorum still counts as healthy.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
    CMD ["wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9090/readyz?mode=client"]
ENTRYPOINT ["/usr/bin/tini", "--", "/usr/bin/member"]
