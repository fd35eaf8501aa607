"""Reads a page of the manual, or one of its sections."""
import re
from pathlib import Path

FENCE_OR_HEADING = re.compile(r"^```.*?^```$|^(#+) ([^\n]*)", re.DOTALL | re.MULTILINE)


def read_page(address: str | Path) -> str:
    """With `PATH#ANCHOR`, return that section with its subsections.  Empty lines before it keep the numbers of its lines."""
    path, _, anchor = str(address).partition("#")
    text = Path(path).read_text(encoding="utf-8")
    if not anchor:
        return text
    headings = [found for found in FENCE_OR_HEADING.finditer(text) if found[1]]
    for i, heading in enumerate(headings):
        if re.sub(r"[^\w -]", "", heading[2].lower()).replace(" ", "-") == anchor:
            end = next((later.start() for later in headings[i + 1:] if len(later[1]) <= len(heading[1])), len(text))
            return "\n" * text.count("\n", 0, heading.start()) + text[heading.start():end]
    raise LookupError(f"{path} has no heading for #{anchor}")
