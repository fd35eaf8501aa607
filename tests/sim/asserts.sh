#!/bin/sh
# The simulator, the chaos of cores and the guards against a libraft whose assertions are on, with the address and
# undefined behaviour sanitizers in the library too.  The package is built with NDEBUG: there a broken invariant of the
# library is silent.
#
# usage: asserts.sh FOLDER [SEEDS]     FOLDER is made; SEEDS (1000) of the simulator and of each shape of chaos
# exit: 0 nothing found, 1 something found
set -u
cd "$(dirname "$0")/../.." || exit 1
folder=$1 seeds=${2:-1000} root=$PWD
mkdir -p "$folder" || exit 1
folder=$(cd "$folder" && pwd)

build=$folder/assent
cmake --preset dev -B "$build" -DASSENT_RAFT_ASSERTS=ON -DCMAKE_C_COMPILER_LAUNCHER="$(command -v ccache)" \
    >"$folder/cmake.log" 2>&1 || { tail -20 "$folder/cmake.log"; exit 1; }
programs="assent-sim assent-museum test_core_chaos test_guards_off"
# shellcheck disable=SC2086
ninja -C "$build" ${JOBS:+-j $JOBS} $programs >"$folder/build.log" 2>&1 || { tail -20 "$folder/build.log"; exit 1; }

# ---- runs

found=0
run() {
    what=$1
    shift
    echo "== $what"
    "$@" >"$folder/$what.log" 2>&1 && tail -3 "$folder/$what.log" && return
    found=1
    tail -15 "$folder/$what.log"
    echo "FOUND something: $folder/$what.log"
}
cd "$root" || exit 1
run simulator "$build/tests/sim/assent-sim" --seeds "$seeds"
run chaos env ASSENT_SEEDS="$seeds" "$build/tests/raftlog/test_core_chaos"
run museum "$build/tests/sim/assent-museum"
run guards "$build/tests/raftlog/test_guards_off"
exit $found
