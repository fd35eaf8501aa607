#!/bin/sh
# Installs, upgrades, removes and purges the packages in a clean root of this machine's Debian release, whose libraries
# they were built with, and runs the node there as its unit would.
# usage: root.sh PACKAGES_DIR WORK_DIR [OLDER_DIR]
# OLDER_DIR holds the packages to upgrade from; without it they are the same ones with a lower version.
# As root, with mounts and, for the node, a network of its own.  WORK_DIR/base, the bare system, is kept between runs.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
for tool in debootstrap lintian unshare strace curl python3 systemd-analyze; do
    command -v $tool >/dev/null || { echo "$tool is missing: run deploy/setup.sh package test" >&2; exit 1; }
done
[ "$(id -u)" = 0 ] || { echo "only root can make a root" >&2; exit 1; }
if [ -z "${OWN_MOUNTS:-}" ]; then
    OWN_MOUNTS=yes exec unshare --mount --propagation private "$0" "$@"
fi
packages=$(cd "$1" && pwd)
mkdir -p "$2"
work=$(cd "$2" && pwd)
older=${3:+$(cd "$3" && pwd)}
root=$work/root
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
node=
trap '[ -z "$node" ] || kill -9 "$node" 2>/dev/null || true' EXIT
say() { printf '\n== %s\n' "$*"; }
die() { printf 'wrong: %s\n' "$*" >&2; exit 1; }
in_root() { chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C DEBIAN_FRONTEND=noninteractive "$@"; }
alone() { nsenter --net="$work/net" "$@"; }
ctl() { alone chroot "$root" /usr/bin/env -i PATH=/usr/bin ASSENT_ENDPOINTS=https://localhost:8080 \
    ASSENT_CA_FILE=/etc/assent/ca.pem assentctl --timeout 120 --token-file /etc/assent/admin-token "$@"; }
# The shell in the root expands the names of packages.
apt() { in_root sh -c "apt-get -q -y -o Dpkg::Use-Pty=0 $*" >"$work/apt.log" 2>&1 || { cat "$work/apt.log"; die "apt-get $*"; }; }

say 'lintian'
# Nobody uploads them to Debian, so no wish for them is closed there.  Between releases the version holds a time and a commit,
# which makes some file names longer than Debian's installation media allow.
lintian --suppress-tags initial-upload-closes-no-bugs,package-has-long-file-name --fail-on error,warning "$packages"/*.deb

if [ ! -e "$work/base/.complete" ]; then
    say "a bare Debian $release"
    rm -rf "$work/base"
    mirror=$(apt-cache policy | sed -n "s,^ *[0-9]* \(http[^ ]*\) $release/main .*,\1,p" | head -n 1)
    debootstrap --variant=minbase "$release" "$work/base" "${mirror:-http://deb.debian.org/debian}" >"$work/debootstrap.log" ||
        { tail -n 20 "$work/debootstrap.log"; exit 1; }
    # What apt is told here about ways and clocks holds there.
    apt-config dump | grep -E '^Acquire::(Check|http|https)' >"$work/base/etc/apt/apt.conf.d/90here" || true
    touch "$work/base/.complete"
fi
rm -rf --one-file-system "$root"
cp -a "$work/base" "$root"
cp /etc/resolv.conf /etc/hosts "$root/etc/"
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /sys "$root/sys"
mount --rbind /dev "$root/dev"
touch "$work/net"
unshare --net="$work/net" ip link set lo up

mkdir "$root/new" "$root/old"
cp "$packages"/*.deb "$root/new"
if [ -n "$older" ]; then
    cp "$older"/assentd_*.deb "$older"/assentctl_*.deb "$root/old"
else
    rm -rf "$work/repack"
    for name in assentd assentctl; do
        dpkg-deb -R "$packages/$name"_*.deb "$work/repack"
        sed -i 's/^Version: .*/Version: 0.0.9-1/' "$work/repack/DEBIAN/control"
        dpkg-deb -b "$work/repack" "$root/old/${name}_0.0.9-1.deb" >/dev/null
        rm -rf "$work/repack"
    done
fi

# The node as the unit starts it: its user and command, no privileges, and nothing to write to but its data.
start() {
    command=$(sed -n 's/^ExecStart=//p' "$root/lib/systemd/system/assentd.service")
    # shellcheck disable=SC2016 # the inner shell expands it
    nsenter --net="$work/net" unshare --mount --propagation private sh -euc '
        root=$1 calls=$2 command=$3
        mount --bind "$root/var/lib/assent" "$root/var/lib/assent"
        mount -t tmpfs tmpfs "$root/tmp"
        mount -o remount,bind,ro "$root"
        ulimit -n 65536 2>/dev/null || true # not everywhere may root raise it
        exec strace -f -qq -o "$calls" chroot "$root" setpriv --reuid assent --regid assent --init-groups \
            --no-new-privs --inh-caps=-all --bounding-set=-all $command' \
        sh "$root" "$work/calls.$1" "$command" >"$work/node.log" 2>&1 &
    node=$!
    tries=0
    until alone curl -sf --cacert "$root/etc/assent/ca.pem" https://localhost:8080/readyz >/dev/null; do
        tries=$((tries + 1))
        [ $tries -lt 300 ] && kill -0 $node 2>/dev/null || { cat "$work/node.log"; die 'the node does not serve'; }
        sleep 0.1
    done
}
stop() {
    kill -TERM "$(pgrep -P "$node")"
    wait "$node" || die "the node ended with $?"
    node=
}

say 'install the older packages'
apt update
apt install '/old/assentd_*.deb /old/assentctl_*.deb'
grep -q 'fill in /etc/assent/assent.yaml' "$work/apt.log" || die 'nobody said what to do next'
[ "$(in_root stat -c '%U %G %a' /var/lib/assent)" = 'assent assent 750' ] || die 'the data directory is not for assent alone'
code=0
in_root runuser -u assent -- assentd --config /etc/assent/assent.yaml 2>"$work/said" || code=$?
[ $code = 64 ] || die "a node that nobody has configured ended with $code: $(cat "$work/said")"

say 'fill in the file as docs/operate/install.md says, and start'
in_root assentctl cert init --dir /root/certs localhost >/dev/null
od -An -tx1 -N32 /dev/urandom | tr -d ' \n' >"$root/root/certs/admin-token"
in_root sh -euc 'cd /root/certs
    install -g assent -m 640 ca.pem admin-token /etc/assent/
    install -g assent -m 640 node-1.pem /etc/assent/node.pem
    install -g assent -m 640 node-1-key.pem /etc/assent/node-key.pem'
sed -i 's/^#id:/id:/; s/^#cluster: .*/cluster: 1=localhost:9081/; s/^#host: .*/host: localhost/' "$root/etc/assent/assent.yaml"
start older
# A participant that is not there: the node resolves a name and calls.
alone curl -sf --cacert "$root/etc/assent/ca.pem" --oauth2-bearer "$(cat "$root/etc/assent/admin-token")" \
    https://localhost:8080/api/v1/transaction/saga -d '{"xid": "kept", "steps": [
    {"actionUrl": "http://localhost:9/a", "compensateUrl": "http://localhost:9/c"}]}' >/dev/null
ctl txn show kept | grep -q kept || die 'the transaction is not there'
ctl snapshot save /root/backup >/dev/null
stop

say 'upgrade: a node that runs is started anew, one that is stopped is not'
mkdir -p "$root/run/systemd/system"
cat >"$root/usr/bin/systemctl" <<'EOF'
#!/bin/sh
# Stands for systemd, and writes down what it is asked.
echo "$*" >>/asked
case "$*" in *is-enabled*) echo enabled ;; *is-active*) exit "$(cat /active)" ;; esac
EOF
chmod +x "$root/usr/bin/systemctl"
echo 3 >"$root/active"
apt install '/new/assentd_*.deb /new/assentctl_*.deb'
grep -q 'restart\|start ' "$root/asked" && die "a stopped node was started: $(cat "$root/asked")"
apt install --allow-downgrades '/old/assentd_*.deb'
echo 0 >"$root/active"
apt install '/new/assentd_*.deb'
grep -q 'restart assentd.service' "$root/asked" || die "the node was not started anew: $(cat "$root/asked")"
grep -q '^id: 1' "$root/etc/assent/assent.yaml" || die 'the upgrade changed the configuration'
start newer
ctl txn show kept | grep -q kept || die 'the upgrade lost a transaction'
stop

say 'restore the backup as root, with the commands of docs/operate/backups.md'
start lost
ctl snapshot save /root/assent.snap >/dev/null
before=$(ctl --json status | grep -o '"clusterId": *"[0-9a-f]*"')
stop
awk '/^## Restore$/ { on = 1 } /^2\. On one machine/ { exit } /^```/ { block = on && $0 == "```sh"; next } block' \
    "$here/../../docs/operate/backups.md" |
    sed '/^systemctl /d; s,/backup/,/root/,g' >"$root/root/restore"
in_root sh -e /root/restore
[ -z "$(in_root find /var/lib/assent ! -user assent)" ] || die 'the restore left files that the service does not own'
start restored
ctl restore verify /root/assent.snap >/dev/null || die 'the cluster does not hold the backup'
ctl txn list outcome=IN_DOUBT | grep -q kept || die 'the open transaction is not in doubt'
ctl --json status | grep -qF "$before" && die 'the old cluster runs, not a restored one'
stop
rm -r "$root/root/assent.snap" "$root/root/lost" # the operator's files, which a purge leaves

say 'the unit allows what the node does'
for part in older newer; do
    python3 "$here/calls.py" "$root/lib/systemd/system/assentd.service" "$work/calls.$part"
done
systemd-analyze security --offline=yes --no-pager --threshold=20 "$root/lib/systemd/system/assentd.service" | tail -n 1

say 'every package can be installed, with what Debian has'
apt install '/new/*.deb'
in_root sh -c 'for file in /usr/bin/assent* /usr/lib/*/libassent*.so; do ldd $file; done' | grep 'not found' &&
    die 'a library is missing'
in_root assent-demo --help >/dev/null

say 'nothing depends on the toolchain'
objdump -p "$root"/usr/bin/assent* "$root"/usr/lib/*/libassent*.so.*.* >"$work/dynamic"
grep -E '^ *(RPATH|RUNPATH)' "$work/dynamic" && die 'a program or library has a run path'
glibc=$(objdump -p "$root/usr/bin/assentd" | sed -n 's/.* GLIBC_\([0-9.]*\)$/\1/p' | sort -V | tail -n 1)
echo "assentd needs glibc $glibc"
# The headers of later releases select newer symbols, such as C23's strtol().
[ "$release" != bookworm ] || [ "$glibc" = 2.34 ] || die 'assentd must need only glibc 2.34'

say 'remove, and install again: data and configuration are there'
apt remove assentd
grep -q 'stop assentd.service' "$root/asked" || die "the node was not stopped: $(cat "$root/asked")"
[ -e "$root/var/lib/assent/log" ] && [ -e "$root/etc/assent/assent.yaml" ] || die 'the removal took more than the program'
[ ! -e "$root/usr/bin/assentd" ] || die 'the program is still there'
apt install '/new/assentd_*.deb'
start again
ctl txn show kept | grep -q kept || die 'the removal lost a transaction'
stop

say 'purge: data and configuration go, keys stay'
apt purge "'assent*' 'libassent*'"
[ "$(cd "$root/etc/assent" && echo *)" = 'admin-token ca.pem node-key.pem node.pem' ] || die "left: $(ls "$root/etc/assent")"
left=$(find "$root" -xdev -name '*assent*' -not -path "$root/new/*" -not -path "$root/old/*" -not -path "$root/etc/assent" \
    -not -path "$root/var/log/*")
[ -z "$left" ] || die "left after the purge: $left"
say 'all is well'
