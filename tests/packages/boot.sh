#!/bin/sh
# The unit under a real systemd: a small Debian with the packages boots in an emulated machine, and boot_inside.sh
# starts, reloads, upgrades and stops the node there.
# usage: boot.sh PACKAGES_DIR WORK_DIR       WORK_DIR/base is the bare system that root.sh has made
set -eu
here=$(cd "$(dirname "$0")" && pwd)
packages=$(cd "$1" && pwd)
work=$(cd "$2" && pwd)
command -v qemu-system-x86_64 >/dev/null ||
    { echo "SKIPPED: qemu-system-x86_64 is missing (Debian: qemu-system-x86), so no systemd tried the unit" >&2; exit 0; }
[ -e "$work/base/.complete" ] || { echo "no bare system in $work/base: run root.sh first" >&2; exit 1; }
if [ -z "${OWN_MOUNTS:-}" ]; then
    OWN_MOUNTS=yes exec unshare --mount --propagation private "$0" "$@"
fi
root=$work/machine
in_root() { chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C DEBIAN_FRONTEND=noninteractive "$@"; }
quiet() { "$@" >"$work/machine.log" 2>&1 || { tail -n 40 "$work/machine.log"; exit 1; }; }

printf '\n== a machine with the packages\n'
rm -rf --one-file-system "$root"
cp -a "$work/base" "$root"
cp /etc/resolv.conf "$root/etc/"
mount -t proc proc "$root/proc"
mkdir "$root/new"
cp "$packages"/assentd_*.deb "$packages"/assentctl_*.deb "$root/new"
quiet in_root apt-get -q update
quiet in_root apt-get -q -y --no-install-recommends install systemd-sysv linux-image-cloud-amd64
quiet in_root sh -c 'apt-get -q -y --no-install-recommends install /new/*.deb'
# The same program once more, as an upgrade.
rm -rf "$work/repack"
dpkg-deb -R "$packages"/assentd_*.deb "$work/repack"
sed -i 's/^Version: .*/Version: 99-1/' "$work/repack/DEBIAN/control"
dpkg-deb -b "$work/repack" "$root/new/upgrade.deb" >/dev/null
rm -rf "$work/repack"

in_root assentctl cert init --dir /root/certs localhost >/dev/null
od -An -tx1 -N32 /dev/urandom | tr -d ' \n' >"$root/root/certs/admin-token"
in_root sh -euc 'cd /root/certs
    install -g assent -m 640 ca.pem admin-token /etc/assent/
    install -g assent -m 640 node-1.pem /etc/assent/node.pem
    install -g assent -m 640 node-1-key.pem /etc/assent/node-key.pem'
cp "$here/boot_inside.sh" "$root/try"
cat >"$root/etc/systemd/system/try.service" <<'EOF'
[Unit]
[Service]
Type=oneshot
ExecStart=/try
ExecStopPost=/bin/systemctl poweroff --force
StandardOutput=file:/dev/ttyS0
StandardError=file:/dev/ttyS0
[Install]
WantedBy=default.target
EOF
ln -s ../try.service "$root/etc/systemd/system/multi-user.target.wants/try.service"
ln -s /dev/null "$root/etc/systemd/system/serial-getty@ttyS0.service"
rm -f "$root"/var/cache/apt/archives/*.deb
umount "$root/proc"
rm -f "$work/disk"
mke2fs -q -F -t ext4 -d "$root" "$work/disk" 2G

printf '\n== it boots\n'
timeout 900 qemu-system-x86_64 -accel tcg -m 1024 -nographic -no-reboot -nic none \
    -kernel "$root/vmlinuz" -initrd "$root/initrd.img" -append 'root=/dev/vda rw console=ttyS0 quiet' \
    -drive "file=$work/disk,format=raw,if=virtio" </dev/null >"$work/console.log" 2>&1 || true
rm -f "$work/disk"
sed -n 's/\r$//; /^try: /p' "$work/console.log"
grep -q '^try: all is well' "$work/console.log" || { tail -n 60 "$work/console.log"; exit 1; }
