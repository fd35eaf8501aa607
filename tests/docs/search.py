#!/usr/bin/env python3
"""Searching the manual for a standard term leads to the right page.

    search.py SOURCES

Each term must be in the index, in a link to its page, and on that page.  Each question of a newcomer must be a link in
the index and in the README, and on its page.  Exit: 0, or 1 and what is missing."""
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
QUESTIONS = {
    "test your service": "how-to/test-your-service.md",
    "while the cluster is down": "how-to/cluster-outage.md",
    "make a request safe to retry": "how-to/retry-a-request.md",
    "run a long process": "how-to/run-a-long-process.md",
    "deploy a change to a step": "how-to/deploy-a-step.md",
    "find out why an order failed": "how-to/why-an-order-failed.md",
}


def has_link(origin: Path, term: str, page: Path) -> bool:
    links = re.findall(r"\[([^\]]*)\]\(([^)#]*)", origin.read_text(encoding="utf-8"))
    return any(term.lower() in text.lower() and origin.parent / target == page for text, target in links)


def main(sources: str) -> None:
    docs = Path(sources) / "docs"
    faults = []
    for term, page in (PAGES | QUESTIONS).items():
        for origin in ["docs/README.md", "README.md"] if term in QUESTIONS else ["docs/README.md"]:
            if not has_link(Path(sources, origin), term, docs / page):
                faults.append(f"{origin} has no link to {page} with the words '{term}'")
        if term.lower() not in " ".join((docs / page).read_text(encoding="utf-8").lower().split()):
            faults.append(f"docs/{page} does not contain '{term}'")
    sys.exit("\n".join(faults) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
