#!/bin/sh
# Makes a minimal Debian system with make and sudo, and without a policy-rc.d, unless it exists.
# usage: base_root.sh RELEASE DIR       as root
set -eu
release=$1 base=$2
[ ! -e "$base.complete" ] || exit 0
printf '\n#### debootstrap %s\n' "$release"
rm -rf --one-file-system "$base"
mkdir -p "$base"
# shellcheck disable=SC2016 # a field of apt
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | grep -m 1 '^http' || true)
debootstrap --variant=minbase --include=make,sudo "$release" "$base" ${mirror:+"$mirror"} >"$base.log" 2>&1 || {
    echo "debootstrap failed: $base.log" >&2
    exit 1
}
rm -f "$base"/var/lib/apt/lists/*_* "$base"/var/cache/apt/archives/*.deb
touch "$base.complete"
