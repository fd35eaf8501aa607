#!/usr/bin/env python3
"""Searching the manual for a standard term leads to the right page.

    search.py SOURCES

Each term must be in the index, in a link to its page, and on that page.  Exit: 0, or 1 and what is missing."""
import re
import sys
from pathlib import Path

PAGES = {
    "authentication": "how-to/authentication.md",
    "mutual TLS": "how-to/tls.md",
    "key rotation": "how-to/encryption-at-rest.md",
    "circuit breaker": "how-to/participant-calls.md",
    "rate limit": "how-to/listeners.md",
    "audit log": "how-to/audit-log.md",
    "backup": "how-to/backup-restore.md",
    "in-doubt": "how-to/in-doubt.md",
    "isolation": "reference/locks.md",
    "fsync": "reference/guarantees.md",
}


def main(sources: str) -> None:
    docs = Path(sources) / "docs"
    links = re.findall(r"\[([^\]]*)\]\(([^)#]*)", (docs / "README.md").read_text(encoding="utf-8"))
    faults = []
    for term, page in PAGES.items():
        if not any(term.lower() in text.lower() and target == page for text, target in links):
            faults.append(f"docs/README.md has no link to {page} with the words '{term}'")
        if term.lower() not in " ".join((docs / page).read_text(encoding="utf-8").lower().split()):
            faults.append(f"docs/{page} does not contain '{term}'")
    sys.exit("\n".join(faults) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
