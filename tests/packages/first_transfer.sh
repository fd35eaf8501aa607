#!/bin/sh
# Runs "The first transfer" of the manual's page on databases, against the cluster of `make up` and
# temporary PostgreSQL and MariaDB servers.  Only addresses and password files are replaced.
# usage: first_transfer.sh BUILD_DIR LOCAL_DIR      in the source directory
set -eu
PATH=$PWD/$1/client/ctl:$PATH:/usr/sbin:$(find /usr/lib/postgresql -name bin | sort -V | tail -n 1)
ASSENT_ENDPOINTS=$(assentctl local endpoints --dir "$2")
export ASSENT_ENDPOINTS
page=$(grep -rlx '### The first transfer' "$PWD/docs")
dir=$(mktemp -d)
postgres='' mariadb='' as_owner=''
# SIGINT, because after SIGTERM PostgreSQL waits for the connections of the nodes.
trap 'kill -INT $postgres || true; kill $mariadb || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
if [ "$(id -u)" = 0 ]; then
    chown nobody "$dir"
    as_owner='setpriv --reuid nobody --regid nogroup --clear-groups'
fi
pg() { psql -h "$dir" -U postgres -qAt -v ON_ERROR_STOP=1 "$@"; }
maria() { mariadb --no-defaults -S "$dir/maria.sock" -u root -N "$@"; }

$as_owner initdb -D pg -U postgres -A trust -N >/dev/null
$as_owner postgres -D pg -k "$dir" -c listen_addresses= -c max_prepared_transactions=100 >pg.log 2>&1 &
postgres=$!
$as_owner mariadb-install-db --no-defaults --datadir="$dir/maria" --skip-test-db \
    --auth-root-authentication-method=normal >/dev/null
$as_owner mariadbd --no-defaults --datadir="$dir/maria" --socket="$dir/maria.sock" --skip-networking >maria.log 2>&1 &
mariadb=$!
tries=0
until pg -c 'select 1' >/dev/null 2>&1 && maria -e 'select 1' >/dev/null 2>&1; do
    tries=$((tries + 1))
    [ $tries -lt 600 ] || { cat pg.log maria.log; exit 1; }
    sleep 0.1
done

table='create table account (id varchar(20) primary key, balance bigint)'
echo secret >password
pg -c 'create database bank'
pg -d bank -c "$table; insert into account values ('alice', 10000); create role assent login password 'secret';
    grant select, update on account to assent; grant create, usage on schema public to assent"
maria -e "create database bank; use bank; $table; insert into account values ('bob', 0);
    create user assent identified by 'secret'; grant select, insert, update, delete, create on bank.* to assent"

awk '/^### The first transfer/ { section = 1 } section && /^```$/ { exit } block; section && /^```sh/ { block = 1 }' "$page" |
    sed -e "s,127.0.0.1:5432,$dir,; s,127.0.0.1:3306,$dir/maria.sock,; s,/etc/assent/bank-.,$dir/password," \
        -e "s,127.0.0.1:8080,${ASSENT_ENDPOINTS%%,*}," >commands
sh -e commands
balances="$(pg -d bank -c 'select balance from account') $(maria -e 'select balance from bank.account')"
printf '\nalice in PostgreSQL %s and bob in MariaDB %s have: %s\n' \
    "$(pg -c 'show server_version' | cut -d' ' -f1)" "$(maria -e 'select version()' | cut -d- -f1)" "$balances"
[ "$balances" = '7500 2500' ]
