"""Copies the pages, which are written to be read as plain Markdown in the checkout, into the folder that Zensical reads.

    docs/PAGE         PAGE
    any other page    source/PATH, if a copied page links to it
    a source file     a page below source/ that shows it
    a folder          its README, or else a list of its files
    a library         its generated reference, below api/"""
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

REFERENCES = {"client/java": "api/java/index.html", "client/python": "api/python/index.html", "client/go": "api/go/index.md",
              "client/typescript": "api/typescript/index.html"}
IMAGES = {".png", ".svg"}
LEXERS = {".h": "c", ".pml": "promela", ".tsv": "text", ".txt": "text"}
NOT_LISTED = re.compile(r"\..*|__pycache__|node_modules|target|dist")
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n"

CODE_OR_LINK = re.compile(r"(`+).+?\1|(?<=\]\()(?P<target>[^)\s]+)(?=\))")
FENCE = re.compile(r" *```")
ITEM = re.compile(r" *(?:[-*]|\d+\.) +")


def mark_fences(lines: list[str]) -> Iterator[tuple[str, bool]]:
    """Each line, and whether it belongs to a fenced block that an earlier line has opened."""
    is_fenced = False
    for line in lines:
        yield line, is_fenced
        is_fenced ^= bool(FENCE.match(line))


def indent_lists(lines: list[str]) -> Iterator[str]:
    """CommonMark aligns the content of an item with its first word.  Python-Markdown needs four spaces for each level, a
    blank line before a list, and one after an item of several blocks."""
    columns = [0]  # at which the content of each open item begins
    previous, has_blocks = "", False
    for line, is_fenced in mark_fences(lines):
        indent = len(line) - len(line.lstrip())
        item = None
        if line and not is_fenced:
            was_in_list = len(columns) > 1
            while indent < columns[-1]:
                columns.pop()
            item = ITEM.match(line) if indent < columns[-1] + 4 else None
            if previous and not was_in_list and re.match(r" *(?!1\.)\d", line):
                item = None  # a wrapped sentence, since only the number 1 may interrupt a paragraph
            if item and previous and (has_blocks or not was_in_list):
                yield ""
            has_blocks = not item and (has_blocks or not previous or bool(FENCE.match(line)))
        yield line and "    " * (len(columns) - 1) + line[min(indent, columns[-1]):]
        if item:
            columns.append(item.end())
        previous = line


def unescape_pipes(line: str) -> str:
    """Code in a table needs `\\|` in CommonMark, whereas Python-Markdown would show that backslash."""
    return re.sub(r"`[^`]+`", lambda code: code[0].replace("\\|", "|"), line) if line.lstrip().startswith("|") else line


class Pages:
    def __init__(self, sources: Path, stage: Path) -> None:
        self.sources, self.stage = sources, stage
        self.copied: set[Path] = set()
        self.faults: list[str] = []

    def copy_all(self) -> list[str]:
        """Returns the links that lead to no file.  Zensical checks the anchors."""
        for page in sorted((self.sources / "docs").rglob("*.md")):
            self.copy(page)
        return self.faults

    def copy(self, file: Path) -> Path:
        """Returns the destination of the file or folder."""
        name = file.relative_to(self.sources)
        if reference := REFERENCES.get(str(name)):
            return self.stage / reference
        if (file / "README.md").exists():
            return self.copy(file / "README.md")
        copy = self.stage / name.relative_to("docs") if name.is_relative_to("docs") else self.stage / "source" / name
        if file.is_dir():
            copy /= "index.md"
        elif file.suffix not in {".md", *IMAGES}:
            copy = copy.with_name(f"{copy.name}.md")
        if copy not in self.copied:
            self.copied.add(copy)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if file.suffix in IMAGES:
                shutil.copyfile(file, copy)
            else:
                copy.write_text(self.render(file, copy), encoding="utf-8")
        return copy

    def render(self, file: Path, copy: Path) -> str:
        name = file.relative_to(self.sources)
        if file.is_dir():
            members = sorted(member for member in file.iterdir() if not NOT_LISTED.fullmatch(member.name))
            items = "".join(f"- [`{member.name}`]({self.link(member, copy)})\n" for member in members)
            return f"{NOT_SEARCHED}# `{name}/`\n\n{items}"
        text = file.read_text(encoding="utf-8", errors="replace")
        if file.suffix != ".md":
            header = "" if name.is_relative_to("include") else NOT_SEARCHED  # these headers are the reference for C
            return f"{header}# `{name}`\n\n``````{LEXERS.get(file.suffix, file.suffix[1:])}\n{text.rstrip()}\n``````\n"
        lines = [line if is_fenced else unescape_pipes(self.relink(line, file, number, copy))
                 for number, (line, is_fenced) in enumerate(mark_fences(text.splitlines()), 1)]
        return "\n".join(indent_lists(lines)) + "\n"

    def link(self, file: Path, origin: Path) -> str:
        return os.path.relpath(self.copy(file), origin.parent)

    def relink(self, line: str, page: Path, number: int, copy: Path) -> str:
        def replace(found: re.Match[str]) -> str:
            if not found["target"] or re.match(r"#|[a-z]+:", found["target"]):
                return found[0]
            path, mark, anchor = found["target"].partition("#")
            file = Path(os.path.normpath(page.parent / path))
            if not file.exists() or not file.is_relative_to(self.sources):
                self.faults.append(f"{page.relative_to(self.sources)}:{number}: links to {path}, which does not exist")
                return found[0]
            return self.link(file, copy) + mark + anchor

        return CODE_OR_LINK.sub(replace, line)
