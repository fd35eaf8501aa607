#!/usr/bin/env python3
"""Whatever a page, a comment or a script names exists.

    citations.py FOLDER

FOLDER holds the sources.  Checked are

- in pages (*.md): links to files and headings, and names of files in `code`;
- in comments of sources, scripts and makefiles, and in manuals: names of pages, sources and scripts.

A name may leave out the folders in front: `http/routes.c` is node/api/http/routes.c.  Lines about something that is
missing go to standard output.  Exit: 0 everything exists, 1 something does not, 2 wrong arguments.
"""
import os
import re
import sys
from typing import Dict, Iterator, List, NamedTuple, Set

SKIPPED = {".git", ".local", "jepsen-runs", "corpus", "__pycache__", "wrong"}
SOURCES = (".c", ".h", ".sh", ".py", ".cmake", ".awk", ".txt", ".in", ".1", ".3", ".8", ".yml", ".json")
# Files of libraries and frameworks, and names that stand for any file.
FOREIGN = {"cmocka.h", "file.c", "fuzz_x.c", "manage.py"}

FENCE = re.compile(r"^```")
HEADING = re.compile(r"^#{1,6}\s+(.*?)\s*#*$")
LINK = re.compile(r"(?<!!)\[(?:[^\]\\]|\\.)*\]\(([^)\s]+)\)")
CODE = re.compile(r"`([^`]+)`")
NAME = re.compile(r"(?<![\w/.:<>$}*@%-])((?:[\w.-]+/)*[\w-]+\.(?:c|h|md|py|sh))(?![\w/(*-])")
COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
REMARK = re.compile(r'\A(?:#[^\n]*\n)*""".*?"""|(?:^|\s)#[^\n]*', re.DOTALL | re.MULTILINE)
MANUAL = re.compile(r".+", re.DOTALL)


class Missing(NamedTuple):
    """What a line names, and why that cannot be right."""

    file: str
    line: int
    what: str


class Tree:
    """The files of the project, and what names may mean."""

    def __init__(self, root: str) -> None:
        self.root = root
        self.files: List[str] = []
        for folder, folders, names in os.walk(root):
            folders[:] = sorted(f for f in folders if f not in SKIPPED and (folder, f) != (root, "build"))
            self.files += [os.path.relpath(os.path.join(folder, name), root) for name in sorted(names)]
        self.endings: Set[str] = set()
        self.folders: Set[str] = set()
        for file in self.files:
            parts = file.split("/")
            self.folders.update(parts[:-1])
            self.endings.update("/".join(parts[i:]) for i in range(len(parts)))

    def has(self, name: str, beside: str) -> bool:
        """Is there a file of this name, or one whose path ends so?  `beside`: the file that names it.  Files in
        folders that are none of ours belong to other projects or to a build, but a page is always one of ours."""
        if name in FOREIGN or name in self.endings:
            return True
        first, slash, _ = name.partition("/")
        if slash and (first == "build" or first not in self.folders) and not name.endswith(".md"):
            return True
        return os.path.exists(os.path.join(self.root, os.path.dirname(beside), name))

    def lines(self, file: str) -> List[str]:
        with open(os.path.join(self.root, file), encoding="utf-8", errors="replace") as text:
            return text.read().splitlines()


def anchor_of(heading: str) -> str:
    """The name that a forge gives to a heading."""
    text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading).replace("`", "").lower()
    return re.sub(r"[^\w\- ]", "", text).replace(" ", "-")


def anchors(lines: List[str]) -> Set[str]:
    found: Dict[str, int] = {}
    names: Set[str] = set()
    fenced = False
    for line in lines:
        fenced ^= FENCE.match(line) is not None
        heading = None if fenced else HEADING.match(line)
        if heading is not None:
            name = anchor_of(heading.group(1))
            again = found.get(name, 0)
            found[name] = again + 1
            names.add(name if again == 0 else f"{name}-{again}")
    return names


def check_link(tree: Tree, page: str, target: str) -> str:
    """What is wrong with it; empty: nothing."""
    if re.match(r"[a-z]+:", target):
        return ""
    path, _, anchor = target.partition("#")
    file = os.path.normpath(os.path.join(os.path.dirname(page), path)) if path else page
    if not os.path.exists(os.path.join(tree.root, file)):
        return f"links to {target}: there is no file {file}"
    if anchor and anchor not in anchors(tree.lines(file)):
        return f"links to {target}: {file} has no such heading"
    return ""


def names(tree: Tree, file: str, text: str, first: int) -> Iterator[Missing]:
    """The names in a piece of text that begins in line `first`."""
    for name in NAME.finditer(text):
        if not tree.has(name.group(1), file):
            line = first + text.count("\n", 0, name.start())
            yield Missing(file, line, f"names {name.group(1)}, which does not exist")


def page(tree: Tree, file: str) -> Iterator[Missing]:
    text = "\n".join(tree.lines(file))
    for link in LINK.finditer(text):
        wrong = check_link(tree, file, link.group(1))
        if wrong:
            yield Missing(file, text.count("\n", 0, link.start()) + 1, wrong)
    fenced = False
    for number, line in enumerate(tree.lines(file), 1):
        fenced ^= FENCE.match(line) is not None
        for code in [] if fenced else CODE.findall(line):
            yield from names(tree, file, code, number)


def source(tree: Tree, file: str) -> Iterator[Missing]:
    text = "\n".join(tree.lines(file))
    manual = file.endswith((".1", ".3", ".8"))
    told = COMMENT if file.endswith((".c", ".h")) else MANUAL if manual else REMARK
    for piece in told.finditer(text):
        yield from names(tree, file, piece.group(), text.count("\n", 0, piece.start()) + 1)


def is_source(file: str) -> bool:
    return file.endswith(SOURCES) or os.path.basename(file) in ("Makefile", "run", ".clang-format", ".clang-tidy")


def main(arguments: List[str]) -> int:
    if len(arguments) != 1 or not os.path.isdir(arguments[0]):
        print(__doc__, file=sys.stderr)
        return 2
    tree = Tree(arguments[0])
    missing: List[Missing] = []
    for file in tree.files:
        if file.endswith(".md"):
            missing += page(tree, file)
        elif is_source(file):
            missing += source(tree, file)
    for one in missing:
        print(f"{one.file}:{one.line}: {one.what}")
    pages = sum(file.endswith(".md") for file in tree.files)
    print(f"{pages} pages and {len(tree.files) - pages} other files: {len(missing)} wrong names")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
