#!/bin/sh
# Fails unless the cluster has at most $REPLICAS members.  The arguments are options of assentctl.
members=$(assentctl "$@" --json member list | grep -o '"raftAddress"' | wc -l)
if [ "$members" -eq 0 ]; then
    echo "no node responds, so the members cannot be counted; if there are at most $REPLICAS, use --no-hooks" >&2
    exit 1
elif [ "$members" -gt "$REPLICAS" ]; then
    echo "the cluster has $members members and this revision $REPLICAS pods: members would stop" >&2
    exit 1
fi
