#!/bin/sh
# cmake/raft.cmake builds libraft from Debian's source package, accepts the same sources in another
# archive, and refuses other sources.
# usage: raft_source.sh SOURCE_DIR
set -eu
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
cd "$out"
cat >CMakeLists.txt <<END
cmake_minimum_required(VERSION 4.4)
project(user LANGUAGES C)
find_package(PkgConfig REQUIRED)
include("$1/cmake/raft.cmake")
add_executable(user user.c)
target_link_libraries(user raft::raft)
END
cat >user.c <<'END'
#include <raft.h>
int main(void)
{
    struct raft r;
    return raft_init(&r, NULL, NULL, 1, "a");
}
END
configure() { cmake -G Ninja -B build -DASSENT_RAFT=SOURCE "$@" >log 2>&1; }
expect_refusal() {
    rm -rf build/libraft/source
    ! configure -DASSENT_RAFT_TARBALL="$1" && tr -s ' \n' ' ' <log | grep -q "$2" && return
    echo "wrong: $1 was not refused with '$2'" && cat log && exit 1
}

if [ -z "${ASSENT_RAFT_TARBALL:-}" ] && ! apt-get indextargets 'Label: Debian' 2>/dev/null | grep -q .; then
    echo 'SKIPPED: apt knows no Debian mirror, and ASSENT_RAFT_TARBALL names no archive of libraft'
    exit 77
fi
configure || { cat log && exit 1; }
mv build/libraft/source other-name
tar -cJf repacked.tar.xz other-name/include other-name/src
echo '/* changed */' >>other-name/src/raft.c
tar -cf changed.tar other-name

expect_refusal changed.tar 'not those of libraft 0.22.1'
expect_refusal missing.tar 'not a readable tar archive'
{ configure -DASSENT_RAFT_TARBALL=repacked.tar.xz && ninja -C build -j 2 >log; } || { cat log && exit 1; }
build/user
! ldd build/user | grep libraft
