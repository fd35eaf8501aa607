#!/usr/bin/env python3
"""Whoever finds a warning or an error in the log of a node finds it in the manual.

    events.py FOLDER

FOLDER holds the sources.  Each event that they write at one of these levels stands in docs/reference/log-events.md,
and the page names no event that they do not write.  Exit: 0, or 1 and what is missing."""
import os
import re
import sys

CALL = re.compile(r"\b(?:log_write|log_event|core_event|transport_event|render|tell)\(")
LEVEL = re.compile(r"\b(?:LOG_)?(DEBUG|INFO|WARNING|ERROR|[0-3])\b")
NAME = re.compile(r'"([a-z]+(?:_[a-z]+)*)"')
LIST = re.compile(r"\bevents\[\] = \{([^}]*)\}")
LOW = {"DEBUG", "INFO", "0", "1"}


def arguments(text, start):
    """Of the call whose parenthesis ends at `start`, one by one."""
    depth, begin, quoted = 0, start, False
    for at in range(start, len(text)):
        c = text[at]
        if c == '"' and text[at - 1] != "\\":
            quoted = not quoted
        if quoted:
            continue
        if depth == 0 and c in ",)":
            yield text[begin:at]
            begin = at + 1
        depth += (c in "([") - (c in ")]")
        if depth < 0:
            return


def events(text):
    """Names with whether somebody should read them; `condition ? A : B` has its levels and names in one order."""
    for call in CALL.finditer(text):
        words = list(arguments(text, call.end()))
        if len(words) < 3:
            continue
        levels, names = LEVEL.findall(words[1]), NAME.findall(words[2])
        for i, name in enumerate(names):
            own = levels[i:i + 1] if len(levels) == len(names) else levels
            yield name, not set(own) <= LOW
        if "events[" in words[2]:
            for listed in LIST.findall(text):
                yield from ((name, True) for name in NAME.findall(listed))


def main():
    root = sys.argv[1]
    written: dict[str, bool] = {}
    for part in "node", "raftlog":
        for folder, _, files in os.walk(os.path.join(root, part)):
            for file in files:
                if file.endswith(".c"):
                    with open(os.path.join(folder, file), encoding="utf-8") as source:
                        for name, matters in events(source.read()):
                            written[name] = written.get(name, False) or matters
    with open(os.path.join(root, "docs/reference/log-events.md"), encoding="utf-8") as page:
        tables = re.findall(r"^\| event \|.*\n((?:\|.*\n)*)", page.read(), re.MULTILINE)
    rows = [row.split("|")[1] for table in tables for row in table.splitlines()]
    told = {name for row in rows for name in re.findall(r"`([a-z_]+)`", row)}
    faults = [f"docs/reference/log-events.md does not say what {name} means" for name, matters in sorted(written.items())
              if matters and name not in told]
    faults += [f"docs/reference/log-events.md has {name}, which no node writes" for name in sorted(told - set(written))]
    if len(written) < 50:
        faults.append(f"only {len(written)} events were found in the sources: has the way of writing them changed?")
    sys.exit("\n".join(faults) or 0)


if __name__ == "__main__":
    main()
