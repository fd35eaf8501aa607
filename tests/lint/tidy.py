#!/usr/bin/env python3
"""Run clang-tidy over the named C files and headers, unless it has found the same text clean before.

What decides is the text that the compiler sees: of the file, of all its headers, with comments, and the configuration.
The hashes of clean files are kept as empty files in BUILD/tidy.  A header is read through a file that includes it.
Only findings in the named files count.

usage: tidy.py BUILD JOBS [COMMIT] < names of files, one a line      ends with 1 when something was found

With COMMIT, the analyzer, which takes most of the time, reads only the files that have changed since then, and follows
fewer paths through each function.
"""
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROGRAM = 'clang-tidy-22'
# With optimisation the C library's headers read differently, and so would the findings of two builds.
OPTIONS = ['--quiet', '--header-filter=.*', '--extra-arg=-O0', '--extra-arg=-Wno-unknown-warning-option',
           '--extra-arg=-Wno-error']
FEWER_PATHS = [f'--extra-arg={word}' for word in ('-Xclang', '-analyzer-config', '-Xclang', 'max-nodes=20000')]
# The analyzer walks large graphs, which is a fifth faster in huge pages.
ENVIRONMENT = {'GLIBC_TUNABLES': 'glibc.malloc.hugetlb=1', **os.environ}


def seen_text(entry: dict[str, str]) -> bytes:
    """What one compilation reads, comments included."""
    words = shlex.split(entry['command'])
    del words[words.index('-o'):words.index('-o') + 2]
    words[words.index('-c')] = '-E'
    done = subprocess.run([*words, '-C'], cwd=entry['directory'], stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, check=False)
    # A file that does not compile has no hash: clang-tidy says what is wrong with it.
    return done.stdout if done.returncode == 0 else os.urandom(16)


def find_includer(name: str, compiled: set[str], named: set[str]) -> str | None:
    """A compiled file that is `name` or includes it, directly if possible.  Named and short files come first."""
    level, seen = {name}, set()
    while level and not level & compiled:
        seen |= level
        # An include gives the path from the top of the tree, or any ending of it.
        endings = {'/'.join(path.split('/')[i:]) for path in level for i in range(path.count('/') + 1)}
        patterns = [word for ending in endings for form in ('"{}"', '<{}>')
                    for word in ('-e', '#include ' + form.format(ending))]
        found = subprocess.run(['git', 'grep', '--untracked', '-lF', *patterns, '--', '*.[ch]'], stdout=subprocess.PIPE,
                               text=True, check=False)
        level = set(found.stdout.splitlines()) - seen
    return min(level & compiled, key=lambda path: (path not in named, os.path.getsize(path), path), default=None)


def list_changed(commit: str) -> set[str]:
    """The files that differ from the commit, uncommitted ones included."""
    commands = ['diff', '--name-only', '-z', commit, '--'], ['ls-files', '--others', '--exclude-standard', '-z']
    return {name for command in commands for name in subprocess.check_output(['git', *command], text=True).split('\0')}


def main() -> int:
    build, jobs = Path(sys.argv[1]), int(sys.argv[2])
    clean = build / 'tidy'
    clean.mkdir(exist_ok=True)
    entries: defaultdict[str, list[dict[str, str]]] = defaultdict(list)
    for entry in json.loads((build / 'compile_commands.json').read_text()):
        entries[os.path.relpath(entry['file'])].append(entry)
    version = subprocess.run([PROGRAM, '--version'], stdout=subprocess.PIPE, check=True).stdout
    rules = version + Path('.clang-tidy').read_bytes() + Path('tests/.clang-tidy').read_bytes() + ' '.join(OPTIONS).encode()
    named = set(sys.stdin.read().splitlines())
    changed = list_changed(sys.argv[3]) if len(sys.argv) > 3 else named
    analysis = FEWER_PATHS if len(sys.argv) > 3 else []
    units, analyzed = set(), set()
    for name in sorted(named):
        if unit := find_includer(name, set(entries), named):
            units.add(unit)
            if name in changed:
                analyzed.add(unit)
        else:
            print(f'lint: {name} is not compiled in this build, so clang-tidy cannot read it', file=sys.stderr)

    def check(name: str) -> bool:
        # clang-tidy reads a file once for each compilation, and many are compiled into several programs with the same text.
        distinct = {seen_text(entry): entry for entry in entries[name]}
        text = b''.join(entry['command'].encode() + seen for seen, entry in distinct.items())
        read = {os.path.relpath(os.fsdecode(path)) for path in set(re.findall(rb'^# \d+ "(/.*)"', text, re.MULTILINE))}
        shown = json.dumps([{'name': path} for path in sorted(read & named) or [name]])
        selection = [f'--line-filter={shown}', *(analysis if name in analyzed else ['--checks=-clang-analyzer-*'])]
        mark = clean / hashlib.sha256(rules + ' '.join(selection).encode() + text).hexdigest()
        if mark.exists():
            return True
        with tempfile.TemporaryDirectory() as database:
            Path(database, 'compile_commands.json').write_text(json.dumps(list(distinct.values())))
            done = subprocess.run([PROGRAM, '-p', database, *OPTIONS, *selection, name],
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=ENVIRONMENT, check=False)
        if done.returncode == 0 and not done.stdout.strip():
            mark.touch()
            return True
        errors = [line for line in done.stderr.decode(errors='replace').splitlines()
                  if 'warnings generated' not in line and 'Suppressed' not in line]
        print(done.stdout.decode(errors='replace'), *errors, sep='\n', flush=True)
        return False

    with ThreadPoolExecutor(jobs) as pool:
        results = list(pool.map(check, sorted(units)))
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
