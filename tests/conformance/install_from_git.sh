#!/bin/bash
# Installs the Go and TypeScript libraries with the commands of their pages in the manual. Git takes the pages' URL
# for a local repository, which has the libraries' present files.
set -euo pipefail
sources=$(realpath "$(dirname "$0")/../..")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
export GIT_CONFIG_GLOBAL=$folder/config GIT_SSH_COMMAND=false npm_config_audit=false
git config --global "url.file://$folder/assent.insteadOf" https://git.example/assent
git config --global user.name test
git config --global user.email test@git.example

# run_block PAGE NUMBER
run_block() {
    awk -v wanted="$2" '/^```/ { inside = $0 == "```sh" && ++count == wanted; next } inside' \
        "$sources/docs/build/$1" | bash -e
}

git init -q -b main "$folder/assent"
git -C "$sources" ls-files -z client/go client/typescript | tar -C "$sources" --null -T - -c | tar -C "$folder/assent" -x
cd "$folder/assent"
git add .
git commit -qm libraries
run_block typescript.md 1

mkdir "$folder/shop"
cd "$folder/shop"
go mod init shop
echo 'package main; import "assent"; func main() { println(assent.ErrRolledBack.Error()) }' >main.go
run_block go.md 1
go run . 2>&1 | grep 'rolled back'
echo 'package main; import _ "assent/assentsqlx"' >adapter.go
run_block go.md 2
go build -o /dev/null

echo '{"type": "module"}' >package.json
run_block typescript.md 2
node --input-type=module -e 'import { Service } from "assent"; import { adaptPg } from "assent/pg";'
ls node_modules/assent/dist/{index,pg,mysql2,drizzle,kysely,prisma,typeorm}.d.ts
