#!/usr/bin/env bash
# Writes what the packages install as /usr/share/doc/hsraft: manual.sh DIRECTORY
set -euo pipefail
mkdir -p "$1/deploy"
doc=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."

cp -r docs README.md README.zh-CN.md CHANGELOG.md SECURITY.md CONTRIBUTING.md ARCHITECTURE.md CONVENTIONS.md LICENSE-* "$doc/"
cp deploy/config/config.yaml "$doc/"

# The manual links to deploy/ as the repository has it. Operators' configuration refers to the shorter paths.
for name in ansible fail2ban grafana prometheus proxies; do
    cp -r "deploy/$name" "$doc/"
    ln -s "../$name" "$doc/deploy/$name"
done
cp -r deploy/{config,container,kubernetes,systemd} "$doc/deploy/"
find "$doc" -name __pycache__ -prune -exec rm -r {} +
