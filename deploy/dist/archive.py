"""The relocatable archive.

    bin/                  assentd and assentctl, whose RPATH is lib/assent
    lib/assent/           every library but glibc's, under its soname; npm and wheels would lose symbolic links
    lib/assent/mariadb/   the plugins with which MariaDB's library logs in
    share/                the manual pages, and the licence and version of each library"""
import platform
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2]
FEATURES = {"postgresql", "mariadb", "charts", "kafka", "rabbitmq"}
# The libraries of the oldest supported system may need less, but nothing older is tested.
GLIBC_MIN = 2, 36
GCC_RUNTIME = {"libstdc++.so.6": "libstdc++6", "libgcc_s.so.1": "libgcc-s1", "libatomic.so.1": "libatomic1"}


@dataclass(frozen=True)
class Archive:
    file: Path
    tree: Path  # its top folder, unpacked
    build: Path
    version: str
    glibc: str


def run(*command: str | Path, cwd: Path | None = None) -> str:
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


def get_architecture() -> str:
    """As Debian and OCI name it."""
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine()) or sys.exit("dist: only x86-64 and ARM64 are known")


def list_libraries(program: Path) -> dict[str, Path]:
    """By soname, including indirect ones and without those of glibc."""
    listing = run("ldd", program)
    if "not found" in listing:
        sys.exit(f"dist: {program} lacks a library:\n{listing}")
    glibc = {Path(line).name for line in run("dpkg-query", "--listfiles", f"libc6:{get_architecture()}").splitlines()}
    return {name: Path(path) for name, path in re.findall(r"^\s*(\S+) => (.+) \(0x", listing, re.MULTILINE)
            if Path(name).name not in glibc}


def find_package(file: Path) -> str | None:
    """Debian 12 lists some files of /usr/lib under /lib."""
    path = str(file.resolve())
    found = subprocess.run(["dpkg-query", "--search", path, path.removeprefix("/usr")], capture_output=True, text=True,
                           check=False).stdout
    return found.split(": ")[0] or None


def copy_licence(package: str, tree: Path) -> None:
    name, folder = package.split(":")[0], tree / "share/licenses"
    text = Path("/usr/share/doc", name, "copyright").read_bytes()
    (folder / name).write_bytes(text)
    for common in Path("/usr/share/common-licenses").iterdir():
        if f"common-licenses/{common.name}".encode() in text:
            shutil.copyfile(common, folder / "common-licenses" / common.name)


def record_origin(name: str, file: Path, tree: Path) -> None:
    if package := find_package(file):
        origin = "Debian's source package " + run("dpkg-query", "-W", "-f", "${source:Package} ${source:Version}", package)
    elif package := GCC_RUNTIME.get(name):
        origin = f"GCC {run('cc', '-dumpfullversion').strip()}"
    else:
        sys.exit(f"dist: {file} belongs to no Debian package, so its licence is unknown")
    copy_licence(package, tree)
    with (tree / "share/licenses/README").open("a", encoding="utf-8") as index:
        print(f"{name:36}{package.split(':')[0]:26}{origin}", file=index)


def copy_stripped(file: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    run("strip", "--strip-unneeded", "-o", target, file)
    target.chmod(0o755)


def add_libraries(libraries: dict[str, Path], tree: Path) -> None:
    for name, file in sorted(libraries.items()):
        target = tree / "lib/assent" / name
        if target.exists():
            continue
        copy_stripped(file, target)
        if run("patchelf", "--print-rpath", target).strip():
            run("patchelf", "--remove-rpath", target)
        record_origin(name, file, tree)


def add_program(program: Path, tree: Path) -> None:
    """Unlike RUNPATH, RPATH also holds for the libraries' own needs, and precedes LD_LIBRARY_PATH."""
    target = tree / "bin" / program.name
    copy_stripped(program, target)
    run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/assent", target)
    add_libraries(list_libraries(program), tree)


def add_mariadb_plugins(tree: Path) -> None:
    files = map(Path, run("dpkg-query", "--listfiles", f"libmariadb3:{get_architecture()}").splitlines())
    for plugin in (file for file in files if file.parent.name == "plugin" and file.suffix == ".so"):
        add_libraries({f"mariadb/{plugin.name}": plugin, **list_libraries(plugin)}, tree)


def add_documents(build: Path, tree: Path) -> None:
    (tree / "share/licenses/common-licenses").mkdir(parents=True)
    shutil.copyfile(SOURCES / "LICENSE", tree / "LICENSE")
    shutil.copyfile(SOURCES / "deploy/dist/licenses.txt", tree / "share/licenses/README")
    shutil.copyfile(SOURCES / "deploy/debian/copyright", tree / "share/licenses/assent")
    shutil.copyfile("/usr/share/common-licenses/LGPL-3", tree / "share/licenses/common-licenses/LGPL-3")
    for page in build / "node/assentd.8", build / "client/ctl/assentctl.1":
        folder = tree / f"share/man/man{page.suffix[1]}"
        folder.mkdir(parents=True)
        shutil.copyfile(page, folder / page.name)


def measure_glibc(tree: Path) -> str:
    files = [file for file in (*tree.glob("bin/*"), *tree.glob("lib/**/*")) if file.is_file()]
    needed = re.findall(r"Name: GLIBC_(\d+)\.(\d+)", run("readelf", "--version-info", *files))
    return "{}.{}".format(*max(GLIBC_MIN, *((int(major), int(minor)) for major, minor in needed)))


def read_version(assentd: Path) -> str:
    lines = run(assentd, "--version").splitlines()
    features = set(lines[-1].split()[1:])
    if missing := FEATURES - features:
        sys.exit(f"dist: assentd was built without {', '.join(sorted(missing))}; install their packages, and build again")
    if "test-hooks" in features:
        print("dist: this build has test hooks; never use its files in production", file=sys.stderr)
    return lines[0].split()[1]


def pack_folder(parent: Path, file: Path, *arguments: str) -> None:
    run("tar", "--create", "--file", file, "--directory", parent, "--sort=name", "--numeric-owner", "--owner=0", "--group=0",
        "--mode=u+rw,go=rX", *arguments)


def create_archive(build: Path, work: Path, out: Path) -> Archive:
    version = read_version(build / "node/assentd")
    tree = work / f"assent-{version}"
    add_documents(build, tree)
    add_program(build / "node/assentd", tree)
    add_program(build / "client/ctl/assentctl", tree)
    add_mariadb_plugins(tree)
    file = out / f"{tree.name}-linux-{platform.machine()}.tar.gz"
    pack_folder(work, file, "--use-compress-program=pigz -n -3", tree.name)
    return Archive(file, tree, build, version, measure_glibc(tree))
