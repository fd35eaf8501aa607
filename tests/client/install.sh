#!/bin/sh
# Installs libassent into a fresh folder and uses it (use_installed.sh).
# usage: install.sh BUILD_DIR CC CXX FLAGS
set -eu
build=$1 cc=$2 cxx=$3 instrument=$4
here=$(cd "$(dirname "$0")" && pwd)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
cmake --install "$build" --component library --prefix "$root" >/dev/null
"$here/use_installed.sh" "$root" "$cc" "$cxx" "$instrument"

library=$(find "$root" -name libassent.so)
foreign=$(nm -D --defined-only "$library" |
    awk '$3 !~ /^(assent_|__asan|__odr_asan|_init$|_fini$|__gcov|mangle_path)/ { print $3 }')
if [ -n "$foreign" ]; then
    echo "libassent.so shows names that are not its own: $foreign" >&2
    exit 1
fi
