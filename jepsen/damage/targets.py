"""The kinds of files, and the choice of a bit in one. File formats serve only to aim; no verdict depends on them."""
import random
import re
import struct
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple


class Kind(NamedTuple):
    pattern: str  # of its files, in a node's directory
    share: int  # of 50 damages
    needs_levels: bool = False  # a small state would hide something


KINDS = {
    "table": Kind("state/rocksdb/*.sst", 11, True),
    "live.mdb": Kind("state/live.mdb", 12),
    "log": Kind("log/data.mdb", 8),
    "journal": Kind("log/journal*", 5),
    "checkpoint": Kind("snapshots/*.checkpoint/*", 3, True),
    "blob": Kind("state/rocksdb/*.blob", 2, True),
    "MANIFEST": Kind("state/rocksdb/MANIFEST-*", 2, True),
    "backup": Kind("backup", 2),
    "image": Kind("snapshots/*.snap", 2),
    "CURRENT": Kind("state/rocksdb/CURRENT", 1),
    "OPTIONS": Kind("state/rocksdb/OPTIONS-*", 1),
    "witness": Kind("log/witness", 1),
}


class Region(NamedTuple):
    name: str
    start: int
    end: int


class Flip(NamedTuple):
    file: str
    region: str
    offset: int
    bit: int
    suspects: list[str]  # the names whose rows were aimed at

    def apply(self, directory: Path) -> None:
        with (directory / self.file).open("r+b", buffering=0) as file:
            file.seek(self.offset)
            byte = file.read(1)[0]
            file.seek(self.offset)
            file.write(bytes([byte ^ 1 << self.bit]))

    def __str__(self) -> str:
        return f"bit {self.bit} of byte {self.offset} ({self.region}) in {self.file}"


# ---- LMDB 0.9 on 64 bits ----

META_START, META_END, PAGE_HEADER, NODE_HEADER = 16, 152, 16, 8
BRANCH_PAGE, OVERFLOW_NODE, DATABASE_NODE = 1, 1, 2
NO_PAGE = 2 ** 64 - 1


def read_number(content: bytes, offset: int) -> int:
    return int(struct.unpack_from("Q", content, offset)[0])


def walk_tree(content: bytes, page_size: int, root: int, tree: str) -> Iterator[tuple[str, Region]]:
    """Yield the regions of the pages that are in use, each with the name of its tree."""
    if root == NO_PAGE:
        return
    page = root * page_size
    page_flags, lower = struct.unpack_from("HH", content, page + 10)
    yield tree, Region("page header", page, page + lower)
    for (offset,) in struct.iter_unpack("H", content[page + PAGE_HEADER:page + lower]):
        size, flags, key_size = struct.unpack_from("IHH", content, page + offset)
        key = page + offset + NODE_HEADER
        value = key + key_size
        yield tree, Region("node header", page + offset, key)
        if key_size:
            yield tree, Region("key", key, value)
        if page_flags & BRANCH_PAGE:
            yield from walk_tree(content, page_size, size, tree)
        elif flags & OVERFLOW_NODE:
            start = read_number(content, value) * page_size
            yield tree, Region("value", start, start + PAGE_HEADER + size)
        elif size:
            yield tree, Region("value", value, value + size)
            if flags & DATABASE_NODE:
                yield from walk_tree(content, page_size, read_number(content, value + 40), content[key:value].decode())


def aim_at_lmdb(content: bytes, rng: random.Random, names: list[str]) -> tuple[Region, list[str]]:
    (page_size,) = struct.unpack_from("I", content, 40)
    meta = max(0, page_size, key=lambda start: read_number(content, start + 144))
    choice = rng.random()
    if choice < 0.1:
        start = rng.choice([0, page_size])
        return Region("meta page", start + META_START, start + META_END), []
    regions = [*walk_tree(content, page_size, read_number(content, meta + 80), "free list"),
               *walk_tree(content, page_size, read_number(content, meta + 128), "main")]
    if names and choice < 0.55:
        name = rng.choice(names)
        for index, (_, key) in rng.sample(list(enumerate(regions[:-1])), len(regions) - 1):
            if key.name == "key" and name.encode() in content[key.start:key.end]:
                region = rng.choice([key, key, regions[index + 1][1]])
                return region._replace(name=f"{region.name} of {name[:16]}"), [name]
    tree = rng.choice(sorted({tree for tree, _ in regions}))
    part = rng.choice(["page header", "node header", "key", "key", "value", "value"])
    in_tree = [region for owner, region in regions if owner == tree]
    region = rng.choice([region for region in in_tree if region.name == part] or in_tree)
    return region._replace(name=f"{region.name} in tree {tree}"), []


# ---- other files ----

def aim_at_journal(content: bytes, rng: random.Random) -> Region:
    """Choose a record of the newest generation, and often the last one."""
    records = []
    for start in range(0, len(content), 512):
        magic, size, generation, number = struct.unpack_from("<4sIQQ", content, start)
        if magic == b"ASJL":
            records.append((generation, number, start, size))
    if not records:
        return Region("unused space", 0, 512)
    last = max(records)
    chosen = last if rng.random() < 0.4 else rng.choice([record for record in records if record[0] == last[0]])
    name, start, size = "last record" if chosen == last else "record", chosen[2], chosen[3]
    return rng.choice([Region(f"header of {name}", start, start + 32), Region(name, start + 32, start + 32 + size)])


def aim_at_blocks(content: bytes, rng: random.Random) -> Region:
    size = len(content.rstrip(b"\0")) or len(content)  # without preallocated space
    regions = [Region("first bytes", 0, min(64, size)), Region("first block", 0, min(4096, size)),
               Region("anywhere", 0, size), Region("last block", max(0, size - 4096), size),
               Region("last bytes", max(0, size - 64), size)]
    return rng.choices(regions, [2, 2, 3, 2, 1])[0]


def choose_flip(kind: str, directory: Path, rng: random.Random, names: list[str]) -> Flip | None:
    """Return None if there is no such file. A running node may also delete or rewrite one at any time."""
    try:
        files = sorted(file for file in directory.glob(KINDS[kind].pattern) if file.stat().st_size > 0)
        if not files:
            return None
        # Most files of a checkpoint are links to those of the state, which other kinds cover.
        file = rng.choices(files, [1 if file.stat().st_nlink > 1 else 4 for file in files])[0]
        content = file.read_bytes()
        suspects: list[str] = []
        if file.suffix == ".mdb":
            region, suspects = aim_at_lmdb(content, rng, names if kind == "live.mdb" else [])
        else:
            region = aim_at_journal(content, rng) if kind == "journal" else aim_at_blocks(content, rng)
    except (FileNotFoundError, IndexError, struct.error, UnicodeDecodeError, RecursionError):
        return None
    return Flip(str(file.relative_to(directory)), region.name, rng.randrange(region.start, region.end), rng.randrange(8),
                suspects)


def encode_varint(number: int) -> bytes:
    groups = [number >> shift & 127 for shift in range(0, max(number.bit_length(), 1), 7)]
    return bytes([group | 128 for group in groups[:-1]] + groups[-1:])


def count_tables_by_level(directory: Path) -> dict[int, int]:
    """RocksDB's MANIFEST records a new table as the byte 103, then its level, number and size."""
    levels: Counter[int] = Counter()
    try:
        manifest = max(directory.glob("state/rocksdb/MANIFEST-*")).read_bytes()
        for table in directory.glob(KINDS["table"].pattern):
            identity = encode_varint(int(table.stem)) + encode_varint(table.stat().st_size)
            levels.update(level[0] for level in re.findall(b"\x67([\0-\6])" + re.escape(identity), manifest)[-1:])
    except FileNotFoundError:
        return {}
    return dict(sorted(levels.items()))
