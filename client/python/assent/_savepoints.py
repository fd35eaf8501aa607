"""Finds work that stays although a savepoint around it has rolled back.

    the savepoint is one of       evidence                                   it covers
    Django or SQLAlchemy          their hooks, on any connection             steps, requests, other members' writes
    a driver, or plain SQL        a marker in the transaction of a member    steps and requests

A rollback to a savepoint removes the later markers, and a release keeps them.  A savepoint of our own could not be the
marker, because a release removes it too.
"""

import collections
import dataclasses
import re
import secrets
from typing import TYPE_CHECKING, Literal

from ._call import Call, make_scoped_key
from ._database import Database
from ._foreign import read_error_code
from ._rows import TRIED
from ._scope import Block, Scope, current, warn_once

if TYPE_CHECKING:
    from ._transaction import BaseTransaction

Kind = Literal["step", "request"]

# No statement without one of these words can set, release or roll back to a savepoint of its transaction.
MAY_CHANGE_SAVEPOINTS = re.compile(r"savepoint|release|rollback|\bcall\b|\bexecute\b", re.IGNORECASE)
FAILED_TRANSACTION = "25P02"
UNUSABLE_TABLE = (1142, 1146)  # of MySQL
CALL_REMEDY = "only a rollback of the entire transaction undoes that: call it after the inner block has succeeded"
WRITE_REMEDY = "a savepoint covers one database: set one in each, or declare the write with assent.outside()"


@dataclasses.dataclass(slots=True)
class Effect:
    """Something that a block has done."""

    kind: Kind | Literal["write", "foreign write", "failed statement"]
    description: str
    connection: object = None  # a framework's, whose rollback undoes it
    is_undone: bool = False
    savepoint: str = ""  # the first that has rolled back around it


def find_scope() -> Scope | None:
    """None outside blocks, and in `outside()`."""
    scope = current.get()
    return scope if scope is not None and (isinstance(scope, Block) or scope.tx is not None) else None


def record_effect(scope: Scope, effect: Effect) -> None:
    for effects in scope.effects:
        effects.append(effect)


async def record_call(scope: Scope, kind: Kind, description: str) -> None:
    record_effect(scope, Effect(kind, description))
    for markers in tuple(marker for group in scope.markers for marker in group):
        await markers.add(kind)


class Span:
    """The effects since the begin of a savepoint or a local transaction."""

    def __init__(self, effects: list[Effect], name: str) -> None:
        self._effects, self._name = effects, name
        self._start = len(self._effects)

    def list_effects(self, connection: object) -> list[Effect]:
        return [effect for effect in self._effects[self._start :] if effect.connection is connection]

    def undo(self, connection: object) -> None:
        for effect in self.list_effects(connection):
            effect.is_undone = True

    def abandon(self) -> None:
        """The application expects that none of the effects stay."""
        for effect in self._effects[self._start :]:
            effect.savepoint = effect.savepoint or self._name

    def roll_back(self, connection: object) -> None:
        self.undo(connection)
        self.abandon()


def open_span(name: str) -> Span | None:
    return None if (scope := find_scope()) is None else Span(scope.effects[-1], name)


def report_loss(block: Block, kind: str, savepoint: str, description: str) -> None:
    remedy = WRITE_REMEDY if kind == "write" else CALL_REMEDY
    block.suspect(f"{savepoint} has rolled back, but {description} has run inside it, and {remedy}", kind == "step")


def check_losses(block: Block) -> None:
    """Call it before the commit, and after `Markers.check()`."""
    for effect in block.effects[-1]:
        if effect.savepoint and not effect.is_undone and effect.kind in ("step", "request", "write"):
            report_loss(block, effect.kind, effect.savepoint, effect.description)
    for markers in block.markers[-1]:
        markers.report(block)
    block.check_suspicions()


class Markers:
    """Counts the steps and requests in one local transaction: in a setting on PostgreSQL, otherwise in a guard row."""

    def __init__(self, database: Database, name: str, table: str, tx: "BaseTransaction") -> None:
        self.counts: collections.Counter[Kind] = collections.Counter()  # which the server should have
        self.statements = 0
        self._database, self._name, self._table, self._tx = database, name, table, tx
        self._pending: set[Kind] = set()
        self._lost: list[Kind] = []
        self._is_intercepting = False
        self._is_open = True
        self._row: tuple[str, str] | None = None

    async def add(self, kind: Kind) -> None:
        """Another thread or task may be using the connection, so a marker waits for a statement if it can."""
        if not self._is_open or not self._database.is_working():
            return
        self._is_intercepting = self._is_intercepting or self._database.intercept_statements(self._precede)
        if self._is_intercepting:
            self._pending.add(kind)
        elif self._database.can_share():
            await self._write(kind)

    def rewind(self, counts: collections.Counter[Kind]) -> None:
        """For a rollback that a framework has reported, to a savepoint that was set with these counts."""
        self.counts = counts
        self._pending.clear()

    async def _precede(self, sql: str | bytes) -> None:
        if self._pending and MAY_CHANGE_SAVEPOINTS.search(sql if isinstance(sql, str) else sql.decode("latin-1")):
            pending, self._pending = self._pending, set()
            for kind in pending if self._database.is_working() else ():
                await self._write(kind)

    def _name_row(self, kind: Kind) -> tuple[str, str]:
        """It sorts before the others, because the rollback of an insert may leave a lock on the gap."""
        if self._row is None:
            call = Call(xid=f"!{self._tx.xid}", branch="", op="try", incarnation=self._tx._incarnation)
            self._row = make_scoped_key(call), secrets.token_hex(8)
        return self._row[0], f"{kind}s-{self._row[1]}"

    async def _write(self, kind: Kind) -> None:
        database = self._database
        try:
            if database.HAS_SETTINGS:
                await database.count_in_setting(f"assent.{kind}s")
            else:
                await database.execute(database.UPSERT.format(table=self._table), *self._name_row(kind), TRIED, 0)
        except Exception as error:
            if (code := read_error_code(error)) in UNUSABLE_TABLE:
                warn_once(f"savepoints in SQL at {self._name} are not checked, because {self._table} cannot be written")
                return
            if code != FAILED_TRANSACTION:  # only a rollback can follow
                raise
        self.counts[kind] += 1
        self.statements += not database.HAS_SETTINGS

    async def _read(self, kind: Kind) -> int:
        if self._database.HAS_SETTINGS:
            row = await self._database.execute("select pg_catalog.current_setting(?, true)", f"assent.{kind}s")
        else:
            sql = f"select calls from {self._table} where xid = ? and branch = ?"
            row = await self._database.execute(sql, *self._name_row(kind))
        return int(row[0] or 0) if row else 0

    async def check(self) -> None:
        """Call it at the end of the work, and then verify that the transaction has not failed."""
        self._is_open = False
        self._pending.clear()
        try:
            for kind, count in self.counts.items():
                if await self._read(kind) < count:
                    self._lost.append(kind)
        except Exception as error:
            if read_error_code(error) != FAILED_TRANSACTION:
                raise

    def report(self, block: Block) -> None:
        for kind in self._lost:
            report_loss(block, kind, f"a savepoint at {self._name}", f"a {kind}")
