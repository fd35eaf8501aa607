#!/usr/bin/env python3
"""Dependencies point downward in the drawing of ARCHITECTURE.md.

    layers.py DRAWING SOURCE_DIR BUILD_DIR

Checks every #include line of the product, and every symbol that one of its object files takes from another.
No file may take a symbol from a main.c, which is the top of its program.
The kinds of transactions have further rules, which kinds.py checks.
Exit: 0 the drawing holds, 1 it does not.
"""
import collections
import json
import os
import re
import subprocess
import sys

import kinds

# node/allocator.c replaces calloc() of the C library; its callers do not know that.  The table of the kinds of
# transactions is the one way up from shared code.
INTERPOSED = {"calloc", "txn_kinds"}


class Drawing:
    """The first `text` block under the heading "Layers"."""

    def __init__(self, page):
        with open(page, encoding="utf-8") as file:
            lines = re.search(r"(?ms)^## Layers$.*?^```text\n(.*?)^```", file.read())[1].splitlines()
        self.below = collections.defaultdict(set)  # top folder -> those that it may use
        self.modules = {}  # folder -> (row, position in the row)
        top = None
        for row, line in enumerate(lines):
            if "->" in line:
                steps = [step.strip().split(", ") for step in line.split("->")]
                for at, step in enumerate(steps):
                    for folder in step:
                        self.below[folder].update(*steps[at + 1:])
            elif re.match(r"\S", line):
                top = line.split("/")[0]
            elif re.match(r"  \S", line):
                for position, module in enumerate(line.strip().split("  ")[0].split(", ")):
                    for folder in module.split(" + "):
                        self.modules[os.path.normpath(f"{top}/{folder}")] = (row, position)
        for _ in list(self.below):
            for used in self.below.values():
                used.update(*[self.below[folder] for folder in used])

    def find_module(self, path):
        """A folder that is not drawn belongs to its parent, unless that is a top folder.  None: it has no place."""
        folder = os.path.dirname(path)
        while folder not in self.modules and folder.count("/") > 1:
            folder = os.path.dirname(folder)
        return self.modules.get(folder)

    def has_rows(self, top):
        return any(folder.split("/")[0] == top for folder in self.modules)

    def allows(self, user, used):
        top, used_top = user.split("/")[0], used.split("/")[0]
        if top != used_top:
            return used_top in self.below[top]
        upper, lower = self.find_module(user), self.find_module(used)
        return upper == lower or (None not in (upper, lower) and upper[0] < lower[0])


def list_sources(drawing, source_dir):
    return sorted(os.path.relpath(os.path.join(folder, name), source_dir)
                  for top in drawing.below
                  for folder, _, names in os.walk(os.path.join(source_dir, top))
                  for name in names if name.endswith((".c", ".h")))


def list_includes(source_dir, sources):
    """(file, what it uses, [the file that provides it])"""
    for source in sources:
        with open(os.path.join(source_dir, source), encoding="utf-8") as file:
            names = re.findall(r'(?m)^#include "([^"]+)"', file.read())
        for name in names:
            for folder in os.path.dirname(source), "", "include":
                header = os.path.normpath(os.path.join(folder, name))
                if os.path.exists(os.path.join(source_dir, header)):
                    yield source, "#include", [header]
                    break


def list_references(source_dir, build_dir, sources):
    """(file, symbol, the files that define it); different programs may define the same name."""
    with open(os.path.join(build_dir, "compile_commands.json"), encoding="utf-8") as file:
        commands = json.load(file)
    objects = {}
    for command in commands:
        source = os.path.relpath(command["file"], source_dir)
        output = os.path.join(command["directory"], re.search(r" -o (\S+)", command["command"])[1])
        if source in sources and not os.path.relpath(output, build_dir).startswith("tests/"):
            objects[output] = source
    table = subprocess.run(["nm", "-A", "-g", "-P", *objects], stdout=subprocess.PIPE, text=True, check=True).stdout
    defined, needed = collections.defaultdict(set), set()
    for output, symbol, kind in re.findall(r"(?m)^(.*): (\S+) (\w)", table):
        if kind == "U":
            needed.add((objects[output], symbol))
        elif symbol not in INTERPOSED:
            defined[symbol].add(objects[output])
    return [(source, symbol, sorted(defined[symbol])) for source, symbol in sorted(needed) if symbol in defined]


def main(page, source_dir, build_dir):
    drawing = Drawing(page)
    sources = list_sources(drawing, source_dir)
    faults = [f"{folder} is drawn but does not exist"
              for folder in [*drawing.below, *drawing.modules] if not os.path.isdir(os.path.join(source_dir, folder))]
    faults += [f"{source} has no place in the drawing"
               for source in sources if drawing.has_rows(source.split("/")[0]) and drawing.find_module(source) is None]
    includes = list(list_includes(source_dir, sources))
    references = list_references(source_dir, build_dir, set(sources))
    faults += [f"{user} may not use {providers[0]} ({what})" for user, what, providers in includes + references
               if not any(drawing.allows(user, provider) for provider in providers)]
    faults += [f"{user} may not call back into {providers[0]} ({what})" for user, what, providers in references
               if all(os.path.basename(provider) == "main.c" for provider in providers)]
    faults += kinds.find_faults(source_dir, sources, includes + references)
    print(*faults, f"{len(includes)} includes, {len(references)} references: {len(faults)} faults", sep="\n")
    return 1 if faults or not includes or not references else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
