#!/bin/sh
# Installs the libraries for databases (the participants' guard, transactions over several databases) into a fresh
# folder and links them as their users do: shared in C, static in C++.
# usage: guard_install.sh BUILD_DIR CC CXX SANITIZERS
set -eu
build=$1 cc=$2 cxx=$3 sanitize=${4:+-fsanitize=$4}
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
cmake --install "$build" --component library --prefix "$root" >/dev/null
cmake --install "$build" --component guard --prefix "$root" >/dev/null
PKG_CONFIG_PATH=$(dirname "$(find "$root" -name assent-guard.pc)")
export PKG_CONFIG_PATH
lib=$(pkg-config --variable=libdir assent-guard)
msgpack=$(pkg-config --exists msgpack-c && echo msgpack-c || echo msgpack)

# The program refers to one function of each library that was built; nothing is called without a database.
for part in guard guard-pq guard-mariadb guard-redis xa xa-pq xa-mariadb tx; do
    [ -e "$PKG_CONFIG_PATH/assent-$part.pc" ] || continue
    static=$(pkg-config --print-requires-private "assent-$part")
    case $part in
    guard-pq) call='assent_guard_pq_create(0, 0, 0, &r)' ;;
    guard-mariadb) call='assent_guard_mariadb_create(0, 0, 0, &r)' ;;
    guard-redis) call='assent_guard_redis_eval(0, &c, 0, 0, 0, 0, &r)' ;;
    xa) call='assent_xa_commit(0)' static="libuv $msgpack" ;;
    xa-pq) call='assent_xa_pq_join(0, 0, 0, 0)' static="libuv $msgpack $static" ;;
    xa-mariadb) call='assent_xa_mariadb_join(0, 0, 0, 0)' static="libuv $msgpack $static" ;;
    tx) call='tx_open()' static="libuv $msgpack" ;;
    *) call=0 ;;
    esac
    cat >"$root/program.c" <<END
#include <assent/guard.h>
#include <assent/xa.h>
$([ "$part" != tx ] || printf '#include <tx.h>\n#include <xa.h>')
int main(int argc, char **argv)
{
    struct assent_guard_call c;
    struct assent_guard_result r;
    (void)argv, (void)argc, (void)r;
    int rc = assent_guard_call_query(&c, "gid=1&branch_id=2&op=try&trans_type=tcc");
    if (argc > 5)
        rc = $call;
    return rc;
}
END
    cp "$root/program.c" "$root/program.cc"
    # shellcheck disable=SC2046,SC2086 # flags are words
    "$cc" -Wall -Wextra -Werror $sanitize -o "$root/shared" "$root/program.c" $(pkg-config --cflags --libs "assent-$part")
    LD_LIBRARY_PATH=$lib "$root/shared"
    # shellcheck disable=SC2046,SC2086
    "$cxx" -std=c++11 -Wall -Wextra -Werror $sanitize -o "$root/static" "$root/program.cc" \
        $(pkg-config --cflags "assent-$part") -Wl,-Bstatic,--start-group $(pkg-config --libs "assent-$part") \
        -Wl,--end-group,-Bdynamic $([ -z "$static" ] || pkg-config --libs $static) -pthread
    "$root/static"
    foreign=$(nm -D --defined-only "$lib/libassent-$part.so" |
        awk '$3 !~ /^(assent_|tx_|__asan|__odr_asan|_init$|_fini$|__gcov|mangle_path)/ { print $3 }')
    if [ -n "$foreign" ]; then
        echo "libassent-$part.so shows names that are not its own: $foreign" >&2
        exit 1
    fi
    echo "assent-$part: installed, linked shared from C and static from C++"
done
