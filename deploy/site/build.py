#!/usr/bin/env python3
"""Builds the manual as a site, with search and the references of the libraries.

usage: build.py [--pages] WORK

The site is written to WORK/html; the rest of WORK holds the tools and their caches.  A broken link or anchor fails the build.
--pages builds only what needs no other toolchain than Python: placeholders stand for the references, and the search works
only through a web server."""
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

from references import HERE, SOURCES, create_references, install_node_tools, install_python_tools, run
from staging import REFERENCES, Pages

WORKER_SHIM = "assets/iframe-worker.js"  # zensical.toml names it


def list_entries(nav: object) -> Iterator[str]:
    match nav:
        case str():
            yield nav
        case list() | dict():
            for member in nav.values() if isinstance(nav, dict) else nav:
                yield from list_entries(member)


def check_navigation(stage: Path) -> Iterator[str]:
    config = tomllib.loads((HERE / "zensical.toml").read_text(encoding="utf-8"))
    entries = set(list_entries(config["project"]["nav"]))
    for page in sorted((SOURCES / "docs").rglob("*.md")):
        if str(page.relative_to(SOURCES / "docs")) not in entries:
            yield f"{page.relative_to(SOURCES)} is not in the nav of deploy/site/zensical.toml"
    for entry in sorted(entries):
        if not (stage / entry).exists():
            yield f"the nav of deploy/site/zensical.toml has {entry}, which is no page"


def create_placeholders(stage: Path) -> None:
    for page in REFERENCES.values():
        (stage / page).parent.mkdir(parents=True, exist_ok=True)
        (stage / page).write_text("This build has no references. `make site` generates them.\n", encoding="utf-8")


def main(work: Path, is_complete: bool) -> None:
    for tool in ("mvn", "go", "npm") if is_complete else ():
        if not shutil.which(tool):
            sys.exit(f"site: the references need {tool}; see \"Build the files\" in docs/operate/install.md")
    stage = work / "pages"
    for folder in stage, work / "html":
        shutil.rmtree(folder, ignore_errors=True)
    faults = Pages(SOURCES, stage).copy_all()
    create_placeholders(stage)
    faults += check_navigation(stage)
    if faults:
        sys.exit("\n".join(faults))
    tools = install_python_tools(work / "zensical", HERE / "requirements.txt")
    if is_complete:
        modules = install_node_tools(HERE, work / "node")
        (stage / WORKER_SHIM).parent.mkdir()
        shutil.copyfile(modules / "iframe-worker/shim/index.js", stage / WORKER_SHIM)
        shutil.copyfile(modules / "iframe-worker/LICENSE", stage / f"{WORKER_SHIM}.LICENSE")
        create_references(work, modules, stage / "api")
    shutil.copyfile(HERE / "zensical.toml", work / "zensical.toml")
    run(tools / "zensical", "build", "--clean", "--strict", cwd=work)
    print(f"The site is in {work}/html; open its index.html.")


if __name__ == "__main__":
    match sys.argv[1:]:
        case [*options, folder] if options in ([], ["--pages"]) and not folder.startswith("-"):
            try:
                main(Path(folder).resolve(), is_complete=not options)
            except subprocess.CalledProcessError as error:
                sys.exit(f"{error.stdout}site: {Path(error.cmd[0]).name} has failed")
        case _:
            sys.exit(__doc__)
