#!/bin/sh
# Builds assent as Debian builds its programs, and packs it.
# usage: build.sh BUILD_DIR OUT_DIR [JOBS]      PACKAGE_VERSION in the environment: another version
set -eu
here=$(cd "$(dirname "$0")" && pwd)
build=$1 out=$2 jobs=${3:-2}
mkdir -p "$build" "$out"
build=$(cd "$build" && pwd) out=$(cd "$out" && pwd)

# CMake takes the flags from the environment when it first looks at the folder.
export DEB_BUILD_MAINT_OPTIONS=hardening=+bindnow
CFLAGS="$(dpkg-buildflags --get CFLAGS) $(dpkg-buildflags --get CPPFLAGS) -ffile-prefix-map=$build=."
# Only Debian's own GCC passes these two by default.  The packages of debug symbols need the build id.
LDFLAGS="$(dpkg-buildflags --get LDFLAGS) -Wl,--as-needed,--build-id"
export CFLAGS LDFLAGS
cmake --preset package -S "$here/../.." -B "$build" -DCMAKE_MESSAGE_LOG_LEVEL=NOTICE >/dev/null
NINJA_STATUS='[%f/%t %es] ' ninja -C "$build" -j "$jobs" product
rm -rf "$build/tree"
DESTDIR=$build/tree cmake --install "$build" >/dev/null

rm -rf "$build/packing"
cmake -S "$here" -B "$build/packing" -DTREE="$build/tree/usr" -DPACKAGE_VERSION="${PACKAGE_VERSION:-}" \
    -DCMAKE_MESSAGE_LOG_LEVEL=NOTICE >/dev/null
rm -f "$out"/*.deb "$out"/*.ddeb
cd "$build/packing"
cpack -B "$out" >cpack.log || { cat cpack.log; exit 1; }
rm -rf "$out/_CPack_Packages"
ls "$out"
