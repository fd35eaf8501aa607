#!/usr/bin/env python3
"""The strings that apply can store stay as they are.

    stored_strings.py [--add] [SOURCE_DIR]

Compares tests/golden/stored_strings.txt with the string literals of statemachine/ and of the files in common/ that it
includes.  The list has one line per occurrence, so rewording one of two equal messages is noticed too.
--add puts new strings on the list; it never removes one.  Exit: 0 they agree, 1 they do not."""
import argparse
import collections
import re
import sys
from pathlib import Path

LIST = "tests/golden/stored_strings.txt"
# Nothing in these reaches a result or a row, except the names of fields, which test_golden pins.
NOT_STORED = ("statemachine/store/", "common/codec/commands/", "common/image.", "common/mark.", "common/planted.",
              "common/error.", "include/assent/error.h", "statemachine/transactions/story.",
              *(f"statemachine/transactions/operator/{name}." for name in ("action_query", "cause", "preview")))
LITERAL = r'"(?:\\.|[^"\\\n])*"'
COMMENT = r"/\*.*?\*/|//[^\n]*"
TOKEN = re.compile(rf"""{COMMENT}|(?<!\w)'(?:\\.|[^'\\])+'|\#\s*include[^\n]*|\bstatic_assert\(.*?\);
                        |(?P<string>{LITERAL}(?:(?:\s|\\\n|/\*(?:[^*]|\*(?!/))*\*/)*{LITERAL})*)""", re.S | re.X)

LOST = f"""
Refusals, results and reasons are stored in the replicated state.  If two versions word one differently, their replicas
diverge during a rolling upgrade.  Restore the string.  To change it, keep the old one and choose by feature level:

    a->level >= LEVEL_YOUR_CHANGE ? "new wording" : "old wording"

Delete its line from {LIST} only if no stored byte changes: only queries used the string,
or two equal uses became one."""
NEW = """
If an existing command can produce a new string, it must do so only from a new feature level on (common/codec/level.h).
Then pin it:  tests/statemachine/stored_strings.py --add"""


def find_sources(root):
    """The files of statemachine/, the headers that they include, and the implementations of these headers."""
    pending, found = list((root / "statemachine").rglob("*.[ch]")), set()
    while pending:
        path = pending.pop()
        if path in found or not path.is_file() or path.relative_to(root).as_posix().startswith(NOT_STORED):
            continue
        found.add(path)
        for name in re.findall(r'(?m)^#include "([^"]+)"', path.read_text(encoding="utf-8")):
            pending += [root / name, (root / name).with_suffix(".c"), path.parent / name]
            if name.startswith("assent/"):
                pending += [root / "include" / name, root / "common" / Path(name).with_suffix(".c").name]
    return sorted(found)


def find_strings(root):
    """Map each string to its places.  Adjacent literals are joined, so that wrapping a line changes nothing."""
    places = collections.defaultdict(list)
    for path in find_sources(root):
        text = path.read_text(encoding="utf-8")
        for token in TOKEN.finditer(text):
            parts = re.findall(rf"(?s){COMMENT}|({LITERAL})", token["string"] or "")
            string = "".join(part[1:-1] for part in parts)
            if string:
                line = text.count("\n", 0, token.start()) + 1
                places[f'"{string}"'].append(f"{path.relative_to(root)}:{line}")
    return places


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--add", action="store_true")
    parser.add_argument("root", nargs="?", type=Path, default=Path(__file__).resolve().parents[2])
    args = parser.parse_args()
    places = find_strings(args.root)
    present = collections.Counter({string: len(at) for string, at in places.items()})
    pinned = collections.Counter((args.root / LIST).read_text(encoding="utf-8").splitlines())
    if args.add:
        pinned |= present
        (args.root / LIST).write_text("".join(line + "\n" for line in sorted(pinned.elements())), encoding="utf-8")
    for title, strings, advice in ("reworded or removed", pinned - present, LOST), ("not pinned", present - pinned, NEW):
        for string in strings:
            print(f"{title}: {string} ({pinned[string]} pinned, {present[string]} found)", *places[string][:3])
        if strings:
            print(advice, end="\n\n")
    print(f"{sum(present.values())} strings found, {sum(pinned.values())} pinned")
    return 0 if present == pinned else 1


if __name__ == "__main__":
    sys.exit(main())
