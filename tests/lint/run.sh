#!/bin/bash
# Every check that reads the sources: line widths, clang-format, shellcheck, ruff, mypy, tsc, eslint, go vet,
# staticcheck, clang-tidy, cppcheck.
# The configuration is .clang-format, .clang-tidy, client/python/pyproject.toml and the other files of this folder.
#
# usage: run.sh [--new] BUILD_DIR [JOBS [quick | tidy]]
#   --new       what CI runs: only the files of new_files.py, no cppcheck, and the analyzer only on changes since the release
#   BUILD_DIR   a configured build, whose compiler options clang-tidy uses; it is configured if it is missing
#   quick       without clang-tidy and cppcheck, which take minutes
#   tidy        only those two.  It builds nothing, so it can run beside a build; the target `generated` must be built
set -euo pipefail
previous_release=1c3d7f3
new=
[ "${1:-}" != --new ] || { new=yes; shift; }
[ $# -gt 0 ] || { sed -n '6,10s/^# //p' "$0" >&2; exit 2; }
build=$(realpath -m "$1") jobs=${2:-$(nproc)} part=${3:-}
case $part in '' | quick | tidy) ;; *) echo "lint: '$part' is neither quick nor tidy" >&2; exit 2 ;; esac
cd "$(dirname "$0")/../.."
say() { printf 'lint: %s\n' "$*"; }
failed=

added=$(tests/lint/new_files.py)
if [ -n "$new" ]; then
    files=$added
    say "$(grep -c . <<<"$files") files are new"
else
    files=$(git -c core.quotePath=false ls-files)
fi
# Released programs stay as they were, so that they show what must go on working.
files=$(grep -vE '^tests/released/[0-9a-f]{7}/' <<<"$files" || true)
matching() { grep -E "$1" <<<"$files" || true; }
scripts() {
    local file
    while read -r file; do
        [ -f "$file" ] || continue
        if [[ $file == *.sh || $(head -c 64 "$file" | tr -d '\0' | sed -n 1p) == '#!'*sh* ]]; then echo "$file"; fi
    done <<<"$files"
}
# check NAME FILES COMMAND...: runs COMMAND with the files, one name per line, as its last arguments.
check() {
    local name=$1 list=$2
    shift 2
    [ -n "$list" ] && [ "$part" != tidy ] || return 0
    say "$name"
    xargs -d '\n' "$@" <<<"$list" || failed="$failed, $name"
}

# clang-tidy starts first, because the other checks use one core and wait for downloads.
tidy=
if [ "$part" != quick ] && [ -n "$(matching '\.[ch]$')" ]; then
    [ -e "$build/compile_commands.json" ] ||
        cmake --preset "$([ -n "$new" ] && echo dev || echo clang)" -B "$build" -DCMAKE_MESSAGE_LOG_LEVEL=NOTICE >/dev/null
    [ "$part" = tidy ] || cmake --build "$build" --target generated >/dev/null
    exec 3< <(exec tests/lint/tidy.py "$build" "$jobs" ${new:+$previous_release} <<<"$(matching '\.[ch]$')" 2>&1)
    tidy=$!
    trap 'kill "$tidy" 2>/dev/null' EXIT
fi

# awk counts bytes in the C locale, whichever awk it is; the bytes that continue a UTF-8 character are not columns.
# shellcheck disable=SC2016 # awk's own variables
check 'line widths' "$(matching '\.([ch]|sh|py|cmake|md)$|CMakeLists\.txt$')" env LC_ALL=C awk '
    { gsub(/[\200-\277]/, "") }
    FNR == 1 { code = 0; page = FILENAME ~ /[.]md$/; limit = page ? 100 : FILENAME ~ /[.][ch]$/ ? 110 : 130 }
    page && /^```/ { code = !code }
    page && (code || /^(\||    )/ || /\]\(/) { next } # code, tables and links may be longer than prose
    length($0) > limit { printf "%s:%d: %d columns, at most %d\n", FILENAME, FNR, length($0), limit; bad = 1 }
    END { exit bad }'
check clang-format "$(matching '\.[ch]$' | grep -Fx "$added" || true)" clang-format-22 --dry-run -Werror
check shellcheck "$(scripts)" shellcheck --severity=warning
check checkstyle "$(matching '\.java$' | grep -E '^(client|tests)/java/' || true)" tests/lint/java/run.sh build/java

# ruff, mypy and tsc have the versions that the libraries pin.
tools=$build/python/venv/bin
[ "$part" = tidy ] || [ -z "$(matching '\.py$|^client/python/')" ] || tests/python/environment.sh "$build"
check ruff "$(matching '\.py$' | grep -v '^client/python/' || true)" "$tools/ruff" check --quiet --no-cache \
    --config tests/lint/ruff.toml
if [ -n "$(matching '^client/python/')" ]; then
    check 'ruff, client/python' client/python "$tools/ruff" check --quiet --no-cache
    check 'ruff format' client/python "$tools/ruff" format --quiet --no-cache --diff
    check 'mypy, client/python' "$(git ls-files 'client/python/*.py')" env PYTHONPYCACHEPREFIX="$build/python/cache" \
        "$tools/mypy" --config-file client/python/pyproject.toml --cache-dir "$build/python/mypy" --no-error-summary
fi
scripts_py=$(matching '\.py$' | grep -vE '^(client|tests)/python/' || true)
mypy=(env PYTHONPYCACHEPREFIX="$build/python/cache" "$tools/mypy" --config-file tests/lint/mypy.ini
    --cache-dir "$build/mypy" --no-error-summary)
if [ -n "$new" ]; then
    # Type checkers read source only, not tests; new source is fully annotated.
    check mypy "$(grep -vE '(^|/)(tests/|test_[^/]*$)' <<<"$scripts_py" || true)" -n 1 "${mypy[@]}" \
        --disallow-untyped-defs --follow-imports=silent
else
    check mypy "$scripts_py" -n 1 "${mypy[@]}"
fi
[ "$part" = tidy ] || [ -z "$(matching '^(client/typescript/|node/console/web/.*\.js$)')" ] ||
    tests/conformance/typescript/install.sh "$build"
# The console's modules import each other, so tsc reads all of them.
check tsc "$([ -z "$(matching '^node/console/web/.*\.js$')" ] || echo tests/lint/console.json)" \
    "$build/typescript/node_modules/.bin/tsc" -p
if [ "$part" != tidy ] && [ -n "$(matching '^client/typescript/')" ]; then
    check 'tsc and eslint, the library' "$build/typescript" npm run --silent lint --prefix
fi
check 'gofmt, go vet and staticcheck' "$(matching '^(client|tests/(conformance|projects))/.*/go\.mod$' | xargs -r dirname)" tests/lint/go.sh

if [ -n "$tidy" ]; then
    say clang-tidy
    cat <&3
    wait "$tidy" || failed="$failed, clang-tidy"
    trap - EXIT
    if [ -z "$new" ]; then
        say cppcheck
        mkdir -p "$build/cppcheck"
        cppcheck --project="$build/compile_commands.json" --cppcheck-build-dir="$build/cppcheck" \
            --enable=warning,performance,portability --inline-suppr --suppressions-list=tests/lint/cppcheck.txt \
            --library=posix --quiet --error-exitcode=1 -j "$jobs" || failed="$failed, cppcheck"
    fi
fi
[ -z "$failed" ] || { say "failed: ${failed#, }" >&2; exit 1; }
say 'clean'
