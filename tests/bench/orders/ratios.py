"""Compares the rows of assent with those of a peer that have the same variation of the order."""
import dataclasses
import re


@dataclasses.dataclass
class Figures:
    rate: float
    cpu_ms: dict[str, float]  # for each order: of the application, the database and the coordinator
    p50_ms: float


def find_variation(name: str) -> str | None:
    """What follows the coordinator in the name of a row; None if the row has none."""
    return match[1] if (match := re.fullmatch(r"(?:assent|DBOS|Seata)[ .0-9]*(.*)", name)) else None


def print_ratios(results: dict[str, dict[str, Figures]]) -> None:
    print(f"\n{'assent against':52}{'rate':>8}{'p50':>8}{'CPU of application and database':>34}")
    for language, rows in results.items():
        for name, peer in rows.items():
            variation = find_variation(name)
            if variation is None or name.startswith("assent") or not (own := rows.get(f"assent{variation}")):
                continue
            own_ms, peer_ms = (one.cpu_ms["application"] + one.cpu_ms["database"] for one in (own, peer))
            print(f"{f'{language}: {name}':52}{own.rate / peer.rate:8.2f}{own.p50_ms / peer.p50_ms:8.2f}{own_ms / peer_ms:34.2f}")
