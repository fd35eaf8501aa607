#!/bin/sh
# The steps of distros.sh inside a root, run by the account under test.
# usage: distros_inside.sh TOOLCHAIN_DIR
set -eu
cd "$(dirname "$0")/../.."

# Installing packages must leave no server running or enabled, and no cluster.
check_no_services() {
    left=$(
        set +e
        grep -hxE 'postgres|mariadbd|pgbouncer|prometheus|beam.smp|epmd' /proc/[0-9]*/comm
        find /etc/postgresql /var/lib/postgresql -name main
        find /etc/systemd/system/*.wants /etc/rc2.d/S* | grep -E 'postgres|mariadb|pgbouncer|prometheus|rabbit|epmd'
        true
    ) 2>/dev/null
    [ -z "$left" ] || { echo "wrong: the installation left behind: $left" >&2; exit 1; }
}

make up 2>&1 | grep 'needs GCC 16' || { echo 'wrong: make up does not name the missing compiler' >&2; exit 1; }
PATH=$1/bin:$PATH

rm -rf .local
for step in $STEPS; do
    case $step in
    up)
        make up
        build/release/node/assentd --version
        ;;
    transfer)
        make demo NAME=bank-db
        tests/packages/first_transfer.sh build/release .local
        ;;
    test)
        make down
        deploy/setup.sh build guard test integration
        check_no_services
        make test test-server
        ;;
    *) echo "unknown step '$step': up, transfer or test" >&2 && exit 1 ;;
    esac
done
sh -ec "$RUN"
make down
check_no_services
