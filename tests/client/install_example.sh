#!/bin/bash
# Copies the TypeScript example into BUILD_DIR/example-typescript and installs its packages there, once.
#
# usage: install_example.sh BUILD_DIR
set -euo pipefail
source=$(realpath "$(dirname "$0")/../../client/example/typescript")
mkdir -p "$1/example-typescript"
cd "$1/example-typescript"
rm -f ./*.ts
cp "$source"/*.ts "$source"/*.json "$source"/*.js .
cmp -s package-lock.json node_modules/.installed-lock && exit
npm ci --silent --no-audit --no-fund --ignore-scripts
cp package-lock.json node_modules/.installed-lock
