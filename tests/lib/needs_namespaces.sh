#!/bin/sh
# Runs a test that creates network namespaces, or skips it where this user cannot.
# usage: needs_namespaces.sh COMMAND...
unshare --net true 2>/dev/null || { echo "SKIPPED: needs root, to create network namespaces"; exit 77; }
exec "$@"
