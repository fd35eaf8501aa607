#!/bin/sh
# What a stranger does: clone, build with CMake's default generator, install, link a program.
# Without optimisation and tests, to be quick.
# usage: clone.sh SOURCE_DIR CC CXX
set -eu
source=$1 cc=$2 cxx=$3
here=$(cd "$(dirname "$0")" && pwd)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
unset CMAKE_GENERATOR MAKEFLAGS MAKELEVEL
git -C "$source" rev-parse --git-dir >/dev/null 2>&1 || { echo "SKIPPED: $source is not a git clone"; exit 77; }

git clone -q --depth 1 "file://$source" "$root/elsewhere"
cd "$root/elsewhere"
cmake -B build -DCMAKE_C_COMPILER="$cc" -DASSENT_TESTS=OFF -DCMAKE_BUILD_TYPE=None \
    -DCMAKE_RULE_MESSAGES=OFF >"$root/log" || { cat "$root/log"; exit 1; }
cmake --build build --target product -j 2 >"$root/log" 2>&1 || { tail -n 40 "$root/log"; exit 1; }
cmake --install build --prefix "$root/installed" >/dev/null
"$here/use_installed.sh" "$root/installed" "$cc" "$cxx" ''
for program in assentd assentctl assent-demo; do
    "$root/installed/bin/$program" --help >/dev/null 2>&1
done
echo "cloned, built, installed, used"
