#!/bin/sh
# Runs ctest and keeps the whole output of every test in BUILD_DIR/results.xml, which summary.py reads.
# usage: run.sh BUILD_DIR [CTEST_OPTION...]
set -eu
build=$(cd "$1" && pwd)
shift
rm -f "$build/results.xml"
# By default ctest cuts the output of a passed test after 1 KB, and with it the lines that report skips.
exec ctest --test-dir "$build" --output-on-failure --no-tests=error --output-junit "$build/results.xml" \
    --test-output-size-passed 100000000 --test-output-size-failed 100000000 "$@"
