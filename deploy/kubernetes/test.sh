#!/usr/bin/env bash
# Tests the chart: hsraft.yaml is what it renders, hsraft ($HSRAFT_BIN) accepts its configuration, helm ($HELM) lints it and
# renders every kind of values, and all of that is valid for the oldest and the newest Kubernetes that we name.
# What those variables do not name is built or installed.
set -euo pipefail
cd "$(dirname "$0")"
fail() {
    echo "FAILED: $*" >&2
    exit 1
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

grep -q "from chart $(./render.sh --chart);" hsraft.yaml || fail "hsraft.yaml is older than the chart; run deploy/kubernetes/render.sh"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' ../../Cargo.toml)
grep -qF "image: \"hsraft:$version\"" hsraft.yaml || fail "appVersion in Chart.yaml is not $version, the version of the program"
./test-scripts.sh

HSRAFT_BIN=${HSRAFT_BIN:-$(../build/program.sh hsraft)}
awk '/^  config.yaml: \|/ { on = 1; next } on && !/^    / { exit } on { print substr($0, 5) }' hsraft.yaml >"$work/config"
mkdir "$work/tls"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=hs.example.com \
    -addext subjectAltName=DNS:hs.example.com -keyout "$work/tls/tls.key" -out "$work/tls/tls.crt" 2>/dev/null
said=$("$HSRAFT_BIN" configtest --config "$work/config" 2>&1) || fail "$said"
[ "$said" = "the configuration is valid" ] || fail "$said"

helm=${HELM:-$(../build/tool.sh helm)}
"$helm" lint --quiet hsraft --set serverUrl=https://hs.example.com 2>/dev/null || fail "helm lint"
render() { # NAME VALUES…
    "$helm" template tailnet hsraft "${@:2}" >"$work/$1.yaml" 2>"$work/error" || fail "$1: $(grep -v 'symbolic link' "$work/error")"
}
refuses() { # TEXT VALUES…
    ! "$helm" template tailnet hsraft "${@:2}" >/dev/null 2>"$work/error" || fail "took ${*:2}"
    grep -q "$1" "$work/error" || fail "${*:2}: $(grep -v 'symbolic link' "$work/error")"
}
url=serverUrl=https://hs.example.com
cp hsraft.yaml "$work/"
render default --set "$url"
render five --set "$url,replicas=5,spread=Preferred,tls.issuer=letsencrypt,monitoring.enabled=true,monitoring.labels.release=x"
render ports --set "$url,relays.expose=HostPort,clients.type=NodePort,storage.className=local,secretEnv=more"
render proxy --set "$url,tls.enabled=false,relays.expose=None,clients.type=ClusterIP,config.derp.urls={https://derp.example.com/map}"
render quorum --set "$url,clients.type=ClusterIP,clients.preferQuorum=true"
grep -q 'mode=quorum' "$work/quorum.yaml" || fail "clients.preferQuorum does not change the readiness probe"
contains() { # NAME TEXT…
    for text in "${@:2}"; do grep -qF -e "$text" "$work/$1.yaml" || fail "$1 lacks: $text"; done
}
render restore --set "$url,restore.enabled=true,restore.at=2026-09-01T10:00:00Z,config.cluster.backup_dir=/backup" \
    --set 'extraVolumes[0].name=backup,extraVolumes[0].persistentVolumeClaim.claimName=nas' \
    --set 'extraVolumeMounts[0].name=backup,extraVolumeMounts[0].mountPath=/backup,extraEnv[0].name=SSL_CERT_FILE,extraEnv[0].value=/ca' \
    --set serviceAccount.create=true,clients.nodePort=30443,terminationGracePeriodSeconds=600
contains restore 'HSRAFT_RESTORE, value: "true"' 'HSRAFT_RESTORE_AT, value: "2026-09-01T10:00:00Z"' 'path: restore/recovery-key' \
    'claimName: nas' 'mountPath: /backup' SSL_CERT_FILE 'kind: ServiceAccount' 'serviceAccountName: tailnet-hsraft' 'nodePort: 30443' 570s
render stun --set "$url,relays.separateStun=true,relays.addresses={203.0.113.1,203.0.113.2,203.0.113.3}"
[ "$(grep -c 'loadBalancerIP: "203.0.113.3"' "$work/stun.yaml")" = 2 ] || fail "a relay's two Services do not share its address"
awk 'BEGIN { RS = "\n---\n" } /name: derp,/ && /protocol: UDP/ { exit 1 }' "$work/stun.yaml" || fail "a Service has TCP and UDP"
# What `helm upgrade --reuse-values` leaves of the values that chart 0.1.0 did not have.
render reused --set "$url,image.tag=latest$(printf ',%s=null' image.digest clients.nodePort relays.{loadBalancerClass,separateStun,addresses} \
    terminationGracePeriodSeconds serviceAccount extra{Volumes,VolumeMounts,Env} restore)"
diff <(sed "/join.pem: /d; s/hsraft:latest/hsraft:$version/" "$work/reused.yaml") <(sed '/join.pem: /d' "$work/default.yaml") ||
    fail "the defaults in the templates differ from values.yaml"
refuses 'restore.enabled needs backups' --set "$url,restore.enabled=true"
refuses 'needs 3 addresses' --set "$url,relays.separateStun=true"
refuses 'clients.nodePort needs' --set "$url,clients.type=ClusterIP,clients.nodePort=30443"
refuses 'inside a volume of the chart' --set "$url,extraVolumeMounts[0].name=ca,extraVolumeMounts[0].mountPath=/etc/hsraft/ca"
refuses 'needs an Ingress' --set "$url,clients.preferQuorum=true"
refuses 'serverUrl is missing' --set replicas=3
refuses "replicas" --set "$url,replicas=2"
refuses 'relays need TLS' --set "$url,tls.enabled=false"
[ "$(grep -c 'alert: ' "$work/five.yaml")" = "$(cat ../prometheus/{backup-and-integrity,clients,cluster,nodes}.yml | grep -c 'alert: ')" ] || fail "rules are missing"

tools=$(../build/python-tools.sh kubernetes deploy/build/kubernetes-requirements.txt)
for release in 1.26 1.37; do
    for file in "$work"/*.yaml; do
        # What cert-manager and the operator of Prometheus add is not Kubernetes' own.
        awk 'BEGIN { RS = "\n---\n"; ORS = "\n---\n" } !/apiVersion: (cert-manager.io|monitoring.coreos.com)/' "$file" >"$work/own"
        PYTHONPATH=$tools "$tools/bin/kubernetes-validate" --strict --quiet -k "$release" "$work/own" || fail "$file for Kubernetes $release"
    done
done
echo "valid for Kubernetes 1.26 and 1.37"
