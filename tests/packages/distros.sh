#!/bin/sh
# Runs the commands of README.md on this working tree in bare Debian roots made by debootstrap.
# deploy/toolchain.sh fills /opt/assent-toolchain on this machine, and each root has it mounted.
# usage: distros.sh WORK_DIR       as root; the environment selects what runs:
#   DISTROS   Debian releases (bookworm trixie)
#   ACCOUNTS  root, and user, who has sudo (root user)
#   STEPS     any of up, transfer and test (up transfer test); transfer needs up before it; test is `make test test-server`
#   RUN       a shell command to run after the steps
#   KEEP      1: continue in the roots of the last run, with their packages and builds
#   PORT      passed to `make up`; the roots share this machine's network
set -eu
here=$(cd "$(dirname "$0")" && pwd)
source=$(cd "$here/../.." && pwd)
toolchain=/opt/assent-toolchain
say() { printf '\n#### %s\n' "$*"; }
die() {
    printf 'distros: %s\n' "$*" >&2
    exit 1
}

# Runs in mount and process namespaces of its own.  The mounts do not exist outside them, so removing
# a root cannot reach this machine's files, and every process ends with the run.
if [ "${1:-}" = --enter ]; then
    [ $$ = 1 ] || die '--enter is for this script itself'
    root=$2
    shift 2
    mount --bind "$root" "$root"
    mount -t proc proc "$root/proc"
    mount -t tmpfs -o mode=755 tmpfs "$root/run"
    mount --rbind /sys "$root/sys"
    mount --rbind /dev "$root/dev"
    mount --mkdir --bind -o ro $toolchain "$root$toolchain"
    cd "$root"
    pivot_root . mnt # unlike chroot, it leaves user namespaces usable
    umount --lazy /mnt
    "$@" # not exec: this shell reaps orphans
    exit
fi

[ $# = 1 ] || die 'usage: distros.sh WORK_DIR'
[ "$(id -u)" = 0 ] || die 'debootstrap and mounts need root: sudo make test-distros'
command -v micromamba >/dev/null || die 'micromamba is missing: see "Toolchain" in docs/operate/install.md'
for tool in debootstrap unshare rsync git; do
    command -v $tool >/dev/null || die "$tool is missing: run deploy/setup.sh package"
done
mkdir -p "$1"
work=$(cd "$1" && pwd)
[ -x $toolchain/bin/python3 ] || "$source/deploy/toolchain.sh" $toolchain >/dev/null

enter() {
    unshare --mount --propagation private --pid --fork --kill-child "$here/distros.sh" --enter "$root" \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

# It reaches mirrors as this machine does: same names, proxies and certificate authorities.
create_root() {
    rm -rf --one-file-system "$root"
    cp -a "$base" "$root"
    echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io" # no fsync: the root is disposable
    cp --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/"
    apt-config dump | grep -E '^Acquire::(Check|http|https)' >"$root/etc/apt/apt.conf.d/90host" || true
    for file in /etc/pip.conf /etc/npmrc; do [ ! -f $file ] || cp $file "$root/etc/"; done
    [ ! -d /usr/local/share/ca-certificates ] || cp -r /usr/local/share/ca-certificates "$root/usr/local/share/"
    cp "$(command -v micromamba)" "$root/usr/local/bin/"
    if [ "$account" != root ]; then
        enter useradd --create-home --shell /bin/bash "$account"
        echo "$account ALL=(ALL) NOPASSWD: ALL" >"$root/etc/sudoers.d/$account"
    fi
}

# Compared by content, so that a kept root rebuilds only what changed.  Some tests need the history.
copy_source() {
    rsync -rlp --checksum --delete --exclude=/.git --exclude=/build --exclude=/.local --exclude=/jepsen-runs \
        --exclude=__pycache__ "$source/" "$root$home/assent"
    rm -rf "$work/clone" "$root$home/assent/.git"
    git clone -q --no-checkout --single-branch "file://$source" "$work/clone"
    git -C "$work/clone" reset -q
    mv "$work/clone/.git" "$root$home/assent/"
    # In root's kept build, the templates of database servers belong to the servers' accounts.
    [ "$account" = root ] || enter chown -R "$account:" "$home/assent"
}

results='' failed=''
for distro in ${DISTROS:-bookworm trixie}; do
    base=$work/$distro
    "$here/base_root.sh" "$distro" "$base"
    for account in ${ACCOUNTS:-root user}; do
        root=$work/$distro-$account home=/home/$account
        [ "$account" != root ] || home=/root
        say "$distro as $account"
        if [ "${KEEP:-}" != 1 ] || [ ! -d "$root" ]; then create_root; fi
        copy_source
        verdict=passed
        enter runuser --login "$account" -c 'exec "$@"' -- sh env LANG=C.UTF-8 "PORT=${PORT:-}" "RUN=${RUN:-}" \
            "STEPS=${STEPS-up transfer test}" PIP_CERT=/etc/ssl/certs/ca-certificates.crt \
            assent/tests/packages/distros_inside.sh $toolchain </dev/null ||
            { verdict=FAILED; failed=yes; }
        results="$results$distro as $account: $verdict\n"
    done
done
printf '\n%b' "$results"
[ -z "$failed" ]
