#!/bin/sh
# Programs, library, chart and manifest report the version of common/version.h, and the commit id is
# found in a clone, in an archive made by git, and in sources without either.
# usage: version.sh SOURCE_DIR BUILD_DIR VERSION
set -eu
source=$1 build=$2 version=$3
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
expect_line() { grep -qxE "$1" "$2" || { echo "wrong: no line '$1' in $2:" && cat "$2" && exit 1; }; }

for program in node/assentd client/ctl/assentctl client/demo/assent-demo; do
    "$build/$program" --version >"$out/${program##*/}"
    expect_line "${program##*/} $version" "$out/${program##*/}"
    expect_line 'commit: ([0-9a-f]{12}(-modified)?|unknown)' "$out/${program##*/}"
done
for pair in libpq:postgresql libmariadb:mariadb librdkafka:kafka librabbitmq:rabbitmq; do
    if ldd "$build/node/assentd" | grep -q "${pair%:*}"; then
        expect_line "features:.* ${pair#*:}( .*)?" "$out/assentd"
    elif grep -w "${pair#*:}" "$out/assentd"; then
        echo "wrong: assentd lists ${pair#*:} without ${pair%:*}" && exit 1
    fi
done
expect_line "Version: $version" "$build/client/assent.pc"
expect_line "version: $version" "$source/deploy/helm/assent/Chart.yaml"
expect_line "appVersion: $version" "$source/deploy/helm/assent/Chart.yaml"
expect_line " *image: &image assent:$version" "$source/deploy/compose.yaml"
expect_line " *image: assent:$version" "$source/deploy/kubernetes/assent.yaml"

expect_commit() {
    cmake -DOUT="$out/commit.c" -P "$1/cmake/commit.cmake"
    expect_line ".* = \"$2\";" "$out/commit.c"
}
unset ASSENT_COMMIT
mkdir -p "$out/clone/archive"
cd "$out/clone"
cp -r "$source/cmake" .
# shellcheck disable=SC2016 # for git; in a source archive it is filled in already
echo '$Format:%H$' >cmake/archive_commit.txt
expect_commit . unknown
(export ASSENT_COMMIT=0123456789abcdef && expect_commit . 0123456789ab)
git init -q
git add cmake
git -c user.name=test -c user.email=test@example.invalid -c commit.gpgsign=false commit -qm test
commit=$(git rev-parse HEAD | cut -c1-12)
expect_commit . "$commit"
touch -d @0 "$out/commit.c"
expect_commit . "$commit"
[ "$(stat -c %Y "$out/commit.c")" = 0 ] || { echo 'wrong: the file was rewritten without a change' && exit 1; }
git archive HEAD | tar -x -C archive
echo >>cmake/compiler.cmake
expect_commit . "$commit-modified"
expect_commit archive "$commit"
