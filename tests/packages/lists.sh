#!/bin/sh
# What would go into each Debian package, from a tree that is installed here: every file is in one of them, libraries
# are in the package of their name, and what the unit and the maintainer scripts speak of is there.
# usage: lists.sh SOURCE_DIR BUILD_DIR
set -eu
source=$1 build=$2
for tool in dpkg dpkg-architecture; do
    command -v $tool >/dev/null ||
        { echo "SKIPPED: $tool is missing (Debian: dpkg-dev), so nobody looked at the packages"; exit 77; }
done
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
failed=
wrong() { echo "wrong: $*" >&2; failed=yes; }

cmake --install "$build" --prefix "$out/tree" >/dev/null
cmake -S "$source/deploy/debian" -B "$out/packing" -DTREE="$out/tree" -DLISTS_ONLY=ON >"$out/log" 2>&1 ||
    { cat "$out/log"; exit 1; }
cd "$out/packing/root"

for package in *; do
    for file in copyright changelog.Debian.gz; do
        [ -s "$package/usr/share/doc/$package/$file" ] || wrong "$package has no $file"
    done
done
for program in */usr/bin/*; do
    find "${program%%/*}/usr/share/man" -name "${program##*/}.[18].gz" | grep -q . || wrong "$program has no manual page"
done
# A library may be replaced by another one with the same name only, so the package has the name too.
find . -name '*.so.*' -type f | while read -r library; do
    soname=$(objdump -p "$library" | awk '$1 == "SONAME" { print $2 }')
    package=$(echo "$library" | cut -d/ -f2)
    [ "$package" = "$(echo "$soname" | sed 's/[.]so[.]//')" ] || echo "$soname is in $package"
    grep -qF "$(echo "$soname" | sed 's/[.]so[.]/ /') $package (>= " "../control/$package/shlibs" || echo "$package: no shlibs"
done >"$out/libraries"
[ ! -s "$out/libraries" ] || wrong "$(cat "$out/libraries")"

unit=assentd/lib/systemd/system/assentd.service
for path in $(sed -n 's/^ExecStart=//p' $unit); do
    case $path in /usr/* | /etc/*) [ -e "assentd$path" ] || wrong "the unit names $path, which is not in the package" ;; esac
done
if command -v systemd-analyze >/dev/null; then
    # The program is not where the unit has it, but an old or misspelt word is found.
    # Without root it cannot create /run/systemd, which is missing where systemd does not run.
    scope=--system
    [ "$(id -u)" = 0 ] || [ -d /run/systemd ] || scope=--user
    XDG_RUNTIME_DIR=$out systemd-analyze $scope verify $unit 2>&1 |
        grep -v -e 'is not executable' -e 'man assentd' >"$out/unit" || true
    [ ! -s "$out/unit" ] || wrong "$(cat "$out/unit")"
else
    echo "SKIPPED: the unit is not checked: systemd-analyze is not installed (systemd)"
fi
grep -qx /etc/assent/assent.yaml ../control/assentd/conffiles || wrong 'assent.yaml is no conffile'
for script in ../control/assentd/p*; do sh -n "$script"; done

# As it is installed the file starts nothing, and says what is missing.
code=0
said=$("$build/node/assentd" --config assentd/etc/assent/assent.yaml 2>&1) || code=$?
case $code:$said in
64:*--id*required*) ;;
*) wrong "an unconfigured node ended with $code: $said" ;;
esac
# With its lines filled in, all that is missing are the certificates.
sed 's/^#\([a-z]\)/\1/; s,/var/lib/assent,'"$out/data," assentd/etc/assent/assent.yaml >"$out/filled.yaml"
said=$("$build/node/assentd" --config "$out/filled.yaml" 2>&1) && wrong 'a node without certificates started'
case $said in *node.pem*) ;; *) wrong "a node without certificates said: $said" ;; esac

[ -z "$failed" ] || exit 1
echo "$(find . -type f | wc -l) files in $(find . -mindepth 1 -maxdepth 1 | wc -l) packages"
