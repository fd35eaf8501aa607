#!/bin/sh
# Installs GCC 16, CMake 4.4 and Python 3.15, which Debian 12 and 13 lack, from conda-forge into one directory.
# It needs micromamba, but not root.  Afterwards, put DIRECTORY/bin first on the PATH.
#
# usage: toolchain.sh DIRECTORY
set -eu

die() {
    printf 'toolchain: %s\n' "$*" >&2
    exit 1
}

# create_environment NAME ARGUMENT...
create_environment() {
    environment=$prefix/$1
    shift
    micromamba create -q -y --always-copy -p "$environment" --override-channels -c conda-forge "$@" ||
        die "micromamba could not install: $*"
}

# The compiler uses the system's headers and libraries.  Only programs with sanitizers get a run path into the toolchain.
write_compiler() {
    cat >"$prefix/bin/$1" <<END
#!/bin/sh
case " \$* " in *" -fsanitize="*) set -- "\$@" '-Wl,-rpath,$prefix/gcc/lib' ;; esac
exec '$programs-$1' --sysroot=/ "\$@"
END
    chmod +x "$prefix/bin/$1"
}

[ $# = 1 ] || die 'usage: toolchain.sh DIRECTORY'
command -v micromamba >/dev/null || die 'micromamba is not installed: see "Toolchain" in docs/operate/install.md'
machine=$(uname -m)
case $machine in
x86_64) platform=linux-64 ;;
aarch64) platform=linux-aarch64 ;;
*) die "only x86_64 and aarch64 are supported, not $machine" ;;
esac
umask 022
prefix=$(realpath -m "$1")
programs=$prefix/gcc/bin/$machine-conda-linux-gnu
mkdir -p "$prefix/bin"

# GCC searches its own environment for libraries before the system, so that environment must hold nothing else.
create_environment gcc --no-deps "gcc_impl_$platform=16" "gxx_impl_$platform=16" "libgcc-devel_$platform=16" \
    "libstdcxx-devel_$platform=16" libgcc=16 libstdcxx=16 libsanitizer=16 "binutils_impl_$platform" "ld_impl_$platform"
# This file would give every program a run path into the toolchain.  Without it GCC uses its built-in specs.
rm -f "$prefix"/gcc/lib/gcc/*/*/specs
create_environment tools cmake=4.4 python=3.15

for name in cc gcc c++ g++; do write_compiler $name; done
ln -sf "$programs-gcov" "$prefix/bin/gcov"
for name in cmake cpack ctest python3; do ln -sf "../tools/bin/$name" "$prefix/bin/$name"; done
printf 'toolchain: installed. To use it, run:\n  export PATH="%s/bin:%s"\n' "$prefix" "\$PATH"
