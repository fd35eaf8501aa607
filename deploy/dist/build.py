#!/usr/bin/env python3
"""Packs the programs of a build for other machines.

usage: build.py BUILD OUT [PART...]

PART is archive, wheel, npm, jar, image or site, and by default all of them.  The archive is always made, because most others
contain it.  Earlier files in OUT are deleted.  The variable IMAGE names the image, by default assent."""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from archive import SOURCES, Archive, create_archive, pack_folder, run
from image import create_image
from packages import create_jar, create_npm_packages, create_wheel

PARTS = "archive", "wheel", "npm", "jar", "image", "site"
TOOLS = {"archive": ["patchelf", "pigz"], "npm": ["npm"], "jar": ["mvn"], "site": ["mvn", "go", "npm"]}


def create_site(archive: Archive, out: Path) -> None:
    """Its tools stay in the folder `site` beside the build, where `make site` has them too."""
    work, name = archive.build.parent / "site", f"assent-{archive.version}-site"
    run(sys.executable, "-B", SOURCES / "deploy/site/build.py", work)
    pack_folder(work, out / f"{name}.tar.gz", "--use-compress-program=pigz -n", f"--transform=s/^html/{name}/", "html")


def create_part(part: str, archive: Archive, work: Path, out: Path) -> None:
    match part:
        case "wheel":
            create_wheel(archive, work, out)
        case "npm":
            create_npm_packages(archive, work, out)
        case "jar":
            create_jar(archive, work, out)
        case "image":
            create_image(archive, work, out, os.environ.get("IMAGE", "assent"))
        case "site":
            create_site(archive, out)


def main(build: Path, out: Path, parts: list[str]) -> None:
    for part in "archive", *parts:
        if tool := next((tool for tool in TOOLS.get(part, []) if not shutil.which(tool)), None):
            sys.exit(f"dist: the part {part} needs {tool}; see \"Build the files\" in docs/operate/install.md")
    out.mkdir(parents=True, exist_ok=True)
    for old in out.glob("assent*"):
        old.unlink()
    with tempfile.TemporaryDirectory(prefix="dist-", dir=build) as work:
        archive = create_archive(build, Path(work), out)
        for part in parts:
            create_part(part, archive, Path(work, part), out)
    print(f"{out} has these files, for glibc {archive.glibc} or later:")
    for file in sorted(out.glob("assent*")):
        print(f"{file.stat().st_size / 1e6:7.1f} MB  {file.name}")


if __name__ == "__main__":
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(PARTS):
        sys.exit(__doc__)
    try:
        main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), list(dict.fromkeys(sys.argv[3:] or PARTS)))
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.stdout or ''}dist: {error.cmd[0]} has failed")
