"""Reads what the response to a joined request says about its work (spec/core-protocol.md)."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode

from .._transactions.root import FailedStep
from .propagation import (
    ANNOUNCED_HEADER,
    BEGUN_HEADER,
    CONFIRMS_HEADER,
    FAILED_HEADER,
    SEE_OTHER,
    STEP_HEADER,
    VOTE_HEADER,
)

VOTE_HEADERS = VOTE_HEADER, BEGUN_HEADER, STEP_HEADER, CONFIRMS_HEADER, ANNOUNCED_HEADER, FAILED_HEADER
BRANCH_BYTES_MAX = 128


class Vote(NamedTuple):
    word: str | None  # such as "commit"
    begun: str | None
    has_step: bool = False
    has_confirms: bool = False
    is_announced: bool = False
    failed_step: FailedStep | None = None
    contradiction: str = ""  # completes a sentence about the response, none of whose other members is then set


def may_commit(status: int) -> bool:
    return 200 <= status < 300 or status in (*SEE_OTHER, HTTPStatus.NOT_MODIFIED)


def parse_failed_step(header: str) -> FailedStep | None:
    """A branch that the cluster would refuse must not prevent the rollback."""
    fields = dict(parse_qsl(header))
    branch = fields.get("branch", "")
    is_valid = 0 < len(branch) <= BRANCH_BYTES_MAX and branch.isascii() and branch.isprintable()
    return FailedStep.create(branch, fields.get("message", ""), fields.get("refused") == "true") if is_valid else None


def format_failed_step(step: FailedStep) -> str:
    return urlencode(
        {"branch": step.branch, "message": step.message} | ({"refused": "true"} if step.is_refused else {})
    )


def find_contradiction(status: int, found: Mapping[str, str], xid: str, branch: str) -> str:
    vote = found.get(VOTE_HEADER)
    if vote is not None and not vote.startswith(f"{xid}="):
        return "has the vote of another request, as from a cache"
    if found.get(ANNOUNCED_HEADER, branch) != branch:
        return "confirms the query of another caller, as from a cache"
    if vote == f"{xid}=commit" and not may_commit(status):
        return f"has the status {status}, although it votes to commit"
    if vote == f"{xid}=commit" and FAILED_HEADER in found:
        return "votes to commit, although a step has failed"
    if STEP_HEADER in found and found.get(BEGUN_HEADER) == "false":
        return "reports a step, although it has begun nothing"
    return ""


def read_vote(status: int, headers: Mapping[str, str], xid: str, branch: str) -> Vote:
    """`headers` joins repeated ones by commas.  `branch` is that of the query which the request has announced."""
    found = {}
    for name in VOTE_HEADERS:
        if (header := headers.get(name)) is not None:
            values = {value.strip() for value in header.split(",")}
            if f"{xid}=heuristic" in values:  # nothing else makes up for that
                return Vote("heuristic", None)
            if len(values) > 1:
                return Vote(None, None, contradiction=f"has different values of {name}")
            found[name] = values.pop()
    if contradiction := find_contradiction(status, found, xid, branch):
        return Vote(None, None, contradiction=contradiction)
    return Vote(
        found[VOTE_HEADER].partition("=")[2] if VOTE_HEADER in found else None,
        found.get(BEGUN_HEADER, "true" if found.get(VOTE_HEADER) == f"{xid}=commit" else None),
        STEP_HEADER in found,
        CONFIRMS_HEADER in found,
        bool(branch) and ANNOUNCED_HEADER in found,
        parse_failed_step(found[FAILED_HEADER]) if FAILED_HEADER in found else None,
    )
