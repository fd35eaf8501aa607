#!/bin/bash
# Runs gofmt, go vet and staticcheck on Go modules.
#
# usage: go.sh FOLDER...
set -uo pipefail
version=v0.8.2 # each release of staticcheck supports only a few of Go
export GOGC=400 # these tools otherwise spend a large share of their time on collecting garbage
status=0
for folder; do
    tags=-tags=$(sed -n 's|^//go:build ||p' "$folder"/*.go | paste -sd,) # the stacks of the conformance service
    (cd "$folder" && ! gofmt -d . | grep . && go vet "$tags" ./... &&
        go run "honnef.co/go/tools/cmd/staticcheck@$version" "$tags" ./...) || status=1
done
exit $status
