#!/bin/sh
# Installs the missing packages of deploy/packages.txt with apt, through sudo unless run by root.
# It prints the changes first.  It starts and enables no server, creates no database cluster,
# and stops if apt would remove a package or upgrade an installed server.  It installs nothing while
# the compiler, CMake or, for the tests, Python is missing or too old.
#
# usage: setup.sh [GROUP...]    build guard databases test integration slow package dist roots check; default: all
# ASSENT_SETUP=no in the environment makes it do nothing.
set -eu

list=$(dirname "$0")/packages.txt
tools=/opt/assent-test # MySQL and helm; cmake/test_environment.cmake passes them to the tests
mariadb_copy=/opt/assent-mariadb/mariadbd
services='etcd postgresql pgbouncer prometheus rabbitmq-server epmd'
servers='postgresql(-[0-9]+|-common)?|(etcd|mariadb|mysql|redis|rabbitmq)-server[^ ]*|pgbouncer|prometheus'
export LC_ALL=C

say() { printf '%s\n' "$*" | fold -s -w 72 | sed 's/ *$//; 1s/^/setup: /; 2,$s/^/       /'; }
die() {
    say "$@" >&2
    exit 1
}

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo --preserve-env=http_proxy,https_proxy,no_proxy "$@"; fi
}

require_root() {
    [ "$(id -u)" = 0 ] && return
    command -v sudo >/dev/null || die "sudo is not installed: run 'deploy/setup.sh $groups' as root, then try again"
    say "sudo is used for this installation only"
}

# shellcheck disable=SC2086 # a pattern
has_program() {
    case $1 in
    /*) ls $1 >/dev/null 2>&1 ;;
    *) command -v "$1" >/dev/null ;;
    esac
}

# check_version NAME REQUIRED FOUND: adds to `lacking` unless FOUND is REQUIRED or later.
check_version() {
    printf '%s\n' "$2" "$3" | sort -C -V || lacking="${lacking:+$lacking, }$1 $2 (found: ${3:-none})"
}

# shellcheck disable=SC2086 # CC may have arguments
read_compiler_macro() { ${CC:-cc} -dM -E -x c /dev/null 2>/dev/null | sed -n "s/^#define $1 //p"; }

check_toolchain() {
    lacking=''
    case " $groups " in *" build "*)
        clang=$(read_compiler_macro __clang_major__)
        if [ -n "$clang" ]; then check_version clang 22 "$clang"; else check_version GCC 16 "$(read_compiler_macro __GNUC__)"; fi
        check_version CMake 4.4 "$(cmake --version 2>/dev/null | sed -n 's/^cmake version //p')"
        ;;
    esac
    case " $groups " in *" test "* | *" check "* | *" dist "*)
        check_version Python 3.15 "$(python3 --version 2>/dev/null | sed -n 's/^Python //p')"
        ;;
    esac
    [ -z "$lacking" ] || die "assent needs $lacking. Nothing was installed." \
        "'deploy/toolchain.sh DIRECTORY' installs the toolchain; see \"Toolchain\" in docs/operate/install.md."
}

find_installed_version() {
    dpkg-query -W -f '${db:Status-Status} ${Version}\n' "$1" 2>/dev/null | sed -n 's/^installed //p'
}

find_offered_version() { apt-cache policy "$1" 2>/dev/null | sed -n '/(none)/d; s/^ *Candidate: //p'; }

# shellcheck disable=SC2016 # a field of apt
has_package_lists() { [ -n "$(apt-get indextargets --format '$(FILENAME)' 'Identifier: Packages')" ]; }

# Sets `missing`, which apt can install, and `unavailable`, which it does not offer.
find_missing() {
    missing='' unavailable=''
    while read -r name condition; do
        [ -n "$name" ] || continue
        case $condition in
        =*)
            case $(find_installed_version "$name") in "${condition#=}"-*) continue ;; esac
            case $(find_offered_version "$name") in "${condition#=}"-*) missing="$missing $name" ;; esac
            continue
            ;;
        ?*) if has_program "$condition"; then continue; fi ;;
        esac
        [ -z "$(find_installed_version "$name")" ] || continue
        if [ -n "$1" ] && [ -z "$(find_offered_version "$name")" ]; then
            unavailable="$unavailable $name"
        else
            missing="$missing $name"
        fi
    done <<END
$(awk -v wanted=" $groups " '
    /^# --- / { group = $3; sub(":", "", group) }
    !/^#/ && NF && index(wanted, " " group " ") && !seen[$1]++' "$list")
END
}

# The links by which systemd and System V init start the servers at boot.
list_boot_links() {
    for service in $services; do
        ls -d /etc/systemd/system/*.wants/"$service".* /etc/rc2.d/S??"$service" 2>/dev/null || true
    done
}

# Disabled after the installation rather than never enabled: the package then keeps it so in upgrades.
disable_new_services() {
    for link in $(list_boot_links | grep -vxF "${links_before:-none}"); do
        case $link in
        /etc/rc2.d/*) as_root /usr/sbin/update-rc.d "${link#/etc/rc2.d/S??}" disable ;;
        *) as_root rm -f "$link" ;;
        esac
    done
}

run_apt() {
    as_root env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -y -o Dpkg::Use-Pty=0 \
        -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300 "$@" </dev/null
}

# Prints what apt would do, and refuses what would affect installed software.
review_plan() {
    plan=$(apt-get --simulate --no-install-recommends install "$@" 2>&1) || die "apt cannot install them: $plan"
    added=$(echo "$plan" | awk '$1 == "Inst" && $3 !~ /^\[/ { printf " %s", $2 }')
    upgraded=$(echo "$plan" | awk '$1 == "Inst" && $3 ~ /^\[/ { printf " %s", $2 }')
    removed=$(echo "$plan" | awk '$1 == "Remv" { printf " %s", $2 }')
    advice="Nothing was installed. Install what you need yourself, and go on with ASSENT_SETUP=no."
    [ -z "$removed" ] || die "apt would remove:$removed. $advice"
    affected=$(echo "$upgraded" | tr ' ' '\n' | grep -xE "$servers" | xargs)
    [ -z "$affected" ] || die "apt would upgrade an installed server: $affected. $advice"
    say "apt will install:$added"
    [ -z "$upgraded" ] || say "apt will upgrade:$upgraded"
}

# Packages start servers and create clusters through the four commands below.  dpkg gets a PATH in
# which they do nothing, so no file of the system, such as policy-rc.d, has to be changed and restored.
install_packages() {
    stubs=$(mktemp -d)
    links_before=$(list_boot_links)
    trap 'rm -rf "$stubs"; disable_new_services' EXIT
    trap 'exit 1' HUP INT TERM
    for name in invoke-rc.d deb-systemd-invoke pg_createcluster pg_upgradecluster; do
        ln -s /bin/true "$stubs/$name"
    done
    run_apt -o "DPkg::Path=$stubs:/usr/sbin:/usr/bin:/sbin:/bin" --no-install-recommends --no-remove \
        install "$@" >"$stubs/log" 2>&1 || {
        tail -n 30 "$stubs/log" >&2
        die "apt failed"
    }
}

# shellcheck disable=SC2086 # lists of words
set_up_packages() {
    find_missing "$(if has_package_lists; then echo known; fi)"
    if [ -n "$missing" ]; then
        say "missing:$missing"
        require_root
        say "updating the package lists"
        run_apt update || say "some package lists could not be updated"
        has_package_lists || die "apt has no package lists: check its sources and the network"
        find_missing known
    fi
    [ -z "$unavailable" ] || say "left out, because apt does not offer them:$unavailable"
    if [ -z "$missing" ]; then
        say "nothing to install (groups: $groups)"
        return
    fi
    review_plan $missing
    (install_packages $missing)
    say "installed; no server was started or enabled"
}

# set_up_conda_tool PROGRAM PACKAGE=VERSION: for what Debian does not package.
# The directory is outside any home: under root, tests run mysqld as nobody.
set_up_conda_tool() {
    ! has_program "$tools/conda-meta/${2%=*}-${2#*=}.*" || return 0
    if ! command -v micromamba >/dev/null; then
        say "micromamba is not installed, so $1 is not; tests that need it are skipped"
        return
    fi
    say "micromamba will install $2 from conda-forge into $tools"
    require_root
    as_root install -d -o "$(id -u)" $tools
    if [ -d $tools/conda-meta ]; then action=install; else action=create; fi
    (umask 022 && micromamba $action -q -y --always-copy -p $tools --override-channels -c conda-forge "$2") ||
        die "micromamba failed"
}

# InnoDB elides locks on processors with Intel TSX, where it has crashed and corrupted indexes under plain SQL.
# No option turns that off, so tests and demonstrations run a copy of the server that does not detect TSX.
set_up_mariadb_copy() {
    original=/usr/sbin/mariadbd
    grep -qsw rtm /proc/cpuinfo && [ -x $original ] || return 0
    [ "$(stat -c %Y $original)" != "$(stat -c %Y $mariadb_copy 2>/dev/null)" ] || return 0
    # The instructions are `cpuid; shr $11, %ebx; and $1, %ebx`.  In the copy, the last one has the operand 0.
    offset=$(grep -obUaP '\x0f\xa2\xc1\xeb\x0b\x83\xe3\x01' $original | cut -d: -f1)
    case $offset in '' | *[!0-9]*)
        say "cannot turn off Intel TSX for this build of MariaDB, which may therefore crash in tests"
        [ ! -e $mariadb_copy ] || as_root rm $mariadb_copy
        return
        ;;
    esac
    say "a copy of MariaDB that does not use Intel TSX will be put into $mariadb_copy"
    require_root
    as_root install -D $original $mariadb_copy.new
    as_root dd if=/dev/zero of=$mariadb_copy.new bs=1 count=1 seek=$((offset + 7)) conv=notrunc status=none
    as_root touch -r $original $mariadb_copy.new
    as_root mv $mariadb_copy.new $mariadb_copy
}

[ "${ASSENT_SETUP:-}" != no ] || exit 0
for group in "$@"; do
    grep -q "^# --- $group:" "$list" || die "$list has no group '$group'"
done
groups=${*:-$(sed -n 's/^# --- \([a-z]*\):.*/\1/p' "$list" | xargs)}
case " $groups " in *" databases "*) ;; *" test "*) groups="$groups databases" ;; esac

check_toolchain
if command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; then
    set_up_packages
else
    say "this system has no apt: install the equivalents of $list yourself (groups: $groups)"
fi
case " $groups " in *" databases "*) set_up_mariadb_copy ;; esac
case " $groups " in *" test "*) set_up_conda_tool mysqld mysql-server=8.4 ;; esac
case " $groups " in *" integration "*) set_up_conda_tool helm kubernetes-helm=4 ;; esac
