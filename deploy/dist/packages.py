"""The archive as a test dependency in Python, Node.js and Java.  The folders beside this file are their sources."""
import json
import platform
import shutil
import sys
from pathlib import Path

from archive import SOURCES, Archive, get_architecture, run

HERE = Path(__file__).resolve().parent


def copy_sources(name: str, work: Path, archive: Archive) -> None:
    """Fills in the placeholders of the files at its top."""
    shutil.copytree(HERE / name, work, ignore=shutil.ignore_patterns("__pycache__"))
    for file in filter(Path.is_file, work.iterdir()):
        text = file.read_text(encoding="utf-8").replace("@VERSION@", archive.version)
        file.write_text(text.replace("@PLATFORM@", f"linux-{platform.machine()}"), encoding="utf-8")
    shutil.copyfile(SOURCES / "LICENSE", work / "LICENSE")


def create_wheel(archive: Archive, work: Path, out: Path) -> None:
    copy_sources("wheel", work, archive)
    shutil.copytree(archive.tree, work / "assent_server", dirs_exist_ok=True)
    tag = f"manylinux_{archive.glibc.replace('.', '_')}_{platform.machine()}"
    (work / "setup.cfg").write_text(f"[bdist_wheel]\nplat_name = {tag}\n", encoding="utf-8")
    run(sys.executable, "-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-deps", "--no-cache-dir",
        "--wheel-dir", out, work)


def create_npm_packages(archive: Archive, work: Path, out: Path) -> None:
    copy_sources("npm", work / "main", archive)
    manifest = json.loads((work / "main/package.json").read_text(encoding="utf-8"))
    cpu = get_architecture().replace("amd64", "x64")
    name = f"assent-server-linux-{cpu}"
    # npm looks for this file beside the main package's.  A project that named it itself would require it on every system.
    manifest["optionalDependencies"] = {name: f"file:{name}-{archive.version}.tgz"}
    (work / "main/package.json").write_text(json.dumps(manifest, indent=2), encoding="utf-8")
    shutil.copytree(archive.tree, work / name)
    (work / name / "package.json").write_text(json.dumps({
        "name": name, "version": archive.version, "description": f"The programs of assent-server for Linux on {cpu}",
        "license": "SEE LICENSE IN share/licenses/README", "os": ["linux"], "cpu": [cpu], "libc": ["glibc"],
        "preferUnplugged": True}, indent=2), encoding="utf-8")
    run("npm", "pack", "--loglevel=error", "--pack-destination", out, work / "main", work / name, cwd=work)


def create_jar(archive: Archive, work: Path, out: Path) -> None:
    copy_sources("jar", work, archive)
    resources = work / "target/classes"
    folder = resources / f"assent/server/linux-{platform.machine()}"
    folder.mkdir(parents=True)
    shutil.copyfile(archive.file, folder / "assent.tar.gz")
    (resources / "META-INF").mkdir()
    shutil.copyfile(work / "LICENSE", resources / "META-INF/LICENSE")
    run("mvn", "--batch-mode", "--quiet", "jar:jar", cwd=work)
    shutil.copy(next(work.glob("target/*.jar")), out)
