#!/usr/bin/env python3
"""Print the files of the working tree that were added after a commit, one per line.

usage: new_files.py [BASE]      run at the top of the repository; the default is LINT_BASE, or else 51ad4fd

Uncommitted files count.  A moved file is not new.  Moves are followed commit by commit, so a file stays old however much
it is edited after its move."""
import os
import subprocess
import sys

CHANGES = ["--name-status", "--find-renames", "-l0", "--diff-filter=AR", "-z"]


def run_git(*arguments: str) -> list[str]:
    """Return the NUL-separated fields of its output."""
    output = subprocess.run(["git", *arguments], stdout=subprocess.PIPE, check=True).stdout
    return [os.fsdecode(field) for field in output.split(b"\0") if field]


def main(base: str) -> None:
    if subprocess.run(["git", "merge-base", "--is-ancestor", base, "HEAD"], capture_output=True, check=False).returncode:
        sys.exit(f"lint: cannot tell new files from old ones: commit {base} is not in this history.\n"
                 "lint: in a shallow clone, run `git fetch --unshallow` first.")
    old = set(run_git("ls-tree", "-r", "--name-only", "-z", base))
    changes = iter(run_git("log", "--reverse", "--topo-order", "--format=", *CHANGES, f"{base}..HEAD") +
                   run_git("diff", *CHANGES, "HEAD"))
    for status in changes:
        source = next(changes) if status.startswith("R") else None
        path = next(changes)
        if source in old:
            old.add(path)
        else:
            old.discard(path)
    for path in sorted(set(run_git("ls-files", "--cached", "--others", "--exclude-standard", "-z")) - old):
        if os.path.isfile(path):
            print(path)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else os.environ.get("LINT_BASE", "51ad4fd"))
