"""Compares the rows of assent with those of a peer that have the same variation of the order."""
import dataclasses
import re

# By language and variation: the least ratio of the rates, and the largest of the CPU times of application and database.
RATE_TARGETS = {("go", ""): 1.5, ("go", ", 32 at once"): 2, ("typescript", ""): 2, ("python", ""): 2.5, ("java", ""): 1.5,
                ("java", ", a rollback"): 1}
CPU_TARGETS = {("go", ""): 0.45}
P50_TARGET = 1  # for the plain order in each language


@dataclasses.dataclass
class Figures:
    rate: float
    cpu_ms: dict[str, float]  # for each order: of the application, the database and the coordinator
    p50_ms: float


def find_variation(name: str) -> str | None:
    """What follows the coordinator in the name of a row; None if the row has none."""
    return match[1] if (match := re.fullmatch(r"(?:assent|DBOS|Seata)[ .0-9]*(.*)", name)) else None


def has_target(language: str, name: str) -> bool:
    return (language, find_variation(name)) in RATE_TARGETS


def format_ratio(ratio: float, bound: str, target: float | None) -> str:
    return f"{ratio:8.2f} {f'({bound} {target})' if target else '':10}"


def print_ratios(results: dict[str, dict[str, Figures]]) -> None:
    print(f"\n{'assent against (targets in parentheses)':52}{'rate':>8}{'p50':>19}{'CPU of application and database':>47}")
    for language, rows in results.items():
        for name, peer in rows.items():
            variation = find_variation(name)
            if variation is None or name.startswith("assent") or not (own := rows.get(f"assent{variation}")):
                continue
            own_ms, peer_ms = (one.cpu_ms["application"] + one.cpu_ms["database"] for one in (own, peer))
            print(f"{f'{language}: {name}':52}"
                  f"{format_ratio(own.rate / peer.rate, '>=', RATE_TARGETS.get((language, variation)))}"
                  f"{format_ratio(own.p50_ms / peer.p50_ms, '<', None if variation else P50_TARGET)}"
                  f"{format_ratio(own_ms / peer_ms, '<=', CPU_TARGETS.get((language, variation)))}".rstrip())
