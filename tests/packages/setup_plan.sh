#!/bin/sh
# What deploy/setup.sh asks of apt and sudo, which are mocks here; `make test-distros` uses the real ones.
# usage: setup_plan.sh SOURCE_DIR
# shellcheck disable=SC2016 # the mocks expand their own variables
set -eu
setup=$1/deploy/setup.sh
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
cd "$out"
unset ASSENT_SETUP CC
export GCC=16 CMAKE=4.10.0
mock() { printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }
mock cc 'echo "#define __GNUC__ $GCC"'
mock cmake '[ -n "$CMAKE" ] && echo "cmake version $CMAKE"'
mock id 'echo 1000'
mock sudo 'echo "$*" >>privileged'
mock dpkg-query 'case " $MISSING " in *" $4 "*) exit 1 ;; esac; echo "installed 0.22.1-1"'
mock apt-cache 'echo "  Candidate: $OFFERED"'
mock apt-get 'case $1 in indextargets) echo lists ;; --simulate) echo "$PLAN" ;; *) exit 1 ;; esac'

# check MISSING OFFERED PLAN STATUS MESSAGE INSTALLED
check() {
    : >privileged
    status=0
    MISSING=$1 OFFERED=$2 PLAN=$3 PATH=$out:$PATH "$setup" build guard >said 2>&1 || status=$?
    installed=$(sed -n 's/.* --no-remove install //p' privileged)
    [ $status = "$4" ] && tr -s ' \n' ' ' <said | grep -q "$5" && [ "$installed" = "$6" ] &&
        { [ "$5" != 'nothing to install' ] || [ ! -s privileged ]; } && return
    echo "wrong: status $status for: $*" && cat said privileged && exit 1
}
check '' 1-1 '' 0 'nothing to install' ''
check libpq-dev 1-1 'Inst libpq-dev (1-1)' 0 'apt will install: libpq-dev' libpq-dev
check libpq-dev 1-1 'Inst libpq5 [0-1] (1-1)' 0 'apt will upgrade: libpq5' libpq-dev
check libpq-dev 1-1 'Inst postgresql-15 [0-1] (1-1)' 1 'would upgrade an installed server: postgresql-15' ''
check libmariadb-dev 1-1 'Remv libmysqlclient-dev [8]' 1 'would remove: libmysqlclient-dev' ''
check libhiredis-dev '(none)' '' 0 'does not offer them: libhiredis-dev' ''
check libraft-dev 0.22.1-1+b1 'Inst libraft-dev (0.22.1-1+b1)' 0 'apt will install: libraft-dev' libraft-dev
for version in 0.15.0-1 0.22.0-1 0.22.1+git20250101-1; do
    check libraft-dev $version '' 0 'nothing to install' ''
done

GCC=12 CMAKE=3.25.1
check libpq-dev 1-1 'Inst libpq-dev (1-1)' 1 'needs GCC 16 (found: 12), CMake 4.4 (found: 3.25.1)' ''
GCC=17 CMAKE=''
check libpq-dev 1-1 'Inst libpq-dev (1-1)' 1 'needs CMake 4.4 (found: none)' ''
[ ! -s privileged ] || { echo 'wrong: sudo ran without a toolchain' && cat privileged && exit 1; }
