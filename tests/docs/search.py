#!/usr/bin/env python3
"""Searching the manual for a standard term leads to the right page.

    search.py SOURCES

Each term, and each question of a newcomer, must be in the index, in a link to its page, and on that page.  The index must
also link to every page.  Exit: 0, or 1 and what is missing."""
import re
import sys
from pathlib import Path

PAGES = {
    "authentication": "operate/access.md",
    "mutual TLS": "operate/tls.md",
    "key rotation": "operate/tls.md",
    "circuit breaker": "operate/nodes.md",
    "rate limit": "operate/tls.md",
    "audit log": "operate/access.md",
    "backup": "operate/backups.md",
    "in-doubt": "operate/backups.md",
    "isolation": "modes/locks.md",
    "fsync": "build/guarantees.md",
}
QUESTIONS = {
    "test your service": "build/testing.md",
    "while the cluster is down": "build/failures.md",
    "make a request safe to retry": "build/failures.md",
    "run a long process": "build/processes.md",
    "deploy a change to a step": "build/shipping.md",
    "find out why an order failed": "build/failures.md",
}


def has_link(origin: Path, term: str, page: Path) -> bool:
    links = re.findall(r"\[([^\]]*)\]\(([^)#]*)", origin.read_text(encoding="utf-8"))
    return any(term.lower() in text.lower() and origin.parent / target == page for text, target in links)


def main(sources: str) -> None:
    docs = Path(sources) / "docs"
    index = docs / "README.md"
    faults = [f"docs/README.md has no link to {page.relative_to(docs)}" for page in sorted(docs.glob("*/*.md"))
              if not has_link(index, "", page)]
    for term, page in (PAGES | QUESTIONS).items():
        if not has_link(index, term, docs / page):
            faults.append(f"docs/README.md has no link to {page} with the words '{term}'")
        if term.lower() not in " ".join((docs / page).read_text(encoding="utf-8").lower().split()):
            faults.append(f"docs/{page} does not contain '{term}'")
    sys.exit("\n".join(faults) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
