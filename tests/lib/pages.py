"""Reads a page of the manual, one of its sections, or its text for one language."""
import re
from pathlib import Path

FENCE_OR_HEADING = re.compile(r"^```.*?^```$|^(#+) ([^\n]*)", re.DOTALL | re.MULTILINE)
TAB = re.compile(r"^/// tab \| ([^\n]*)\n.*?^///$", re.DOTALL | re.MULTILINE)


def read_page(address: str | Path) -> str:
    """With `PATH#ANCHOR`, return that section with its subsections.  With `PATH#ANCHOR@LABEL` or `PATH#@LABEL`, leave out
    the tabs with other labels.  Empty lines in place of the omitted text keep the numbers of the other lines."""
    path, _, selection = str(address).partition("#")
    anchor, _, label = selection.partition("@")
    text = Path(path).read_text(encoding="utf-8")
    if label:
        if label not in TAB.findall(text):
            raise LookupError(f"{path} has no tab {label}")
        text = TAB.sub(lambda tab: tab[0] if tab[1] == label else "\n" * tab[0].count("\n"), text)
    if not anchor:
        return text
    headings = [found for found in FENCE_OR_HEADING.finditer(text) if found[1]]
    for i, heading in enumerate(headings):
        if re.sub(r"[^\w -]", "", heading[2].lower()).replace(" ", "-") == anchor:
            end = next((later.start() for later in headings[i + 1:] if len(later[1]) <= len(heading[1])), len(text))
            return "\n" * text.count("\n", 0, heading.start()) + text[heading.start():end]
    raise LookupError(f"{path} has no heading for #{anchor}")
