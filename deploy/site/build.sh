#!/usr/bin/env bash
# Builds the manual as a site in dist/site, and checks its links and anchors. SITE_BASE=/path/ builds it for that path.
set -euo pipefail
cd "$(dirname "$0")"

[ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --no-audit --no-fund
npm run --silent lint
npx vitepress build
# The checker serves the site at the root, and does not leave it.
if [ "${SITE_BASE:-/}" = / ]; then
    npx linkinator ../../dist/site --recurse --check-fragments --verbosity error --skip '^https?://(?!localhost:)'
fi
