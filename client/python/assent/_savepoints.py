"""Finds work that stays although a savepoint around it has rolled back.

    evidence                                      on                                    it covers
    the statements that name a savepoint          members, aliases and engines          steps, requests, members' writes
    the frameworks' transactions and sessions     aliases and engines                   the same
    a marker in the transaction                   members, also within a procedure      steps and requests

A rollback to a savepoint removes the later markers, and a release keeps them.  A savepoint of our own could not be the
marker, because a release removes it too.
"""

import collections
import dataclasses
import re
import secrets
from typing import TYPE_CHECKING, Literal

from ._call import Call, make_scoped_key
from ._database import VALUE, Database
from ._foreign import MySql, PostgreSql, read_error_code
from ._rows import TRIED
from ._scope import Block, Scope, current, warn_once

if TYPE_CHECKING:
    from ._transaction import BaseTransaction

Kind = Literal["step", "request"]

# No statement without one of these words can set, release or roll back to a savepoint of its transaction.
SAVEPOINT_WORDS = "savepoint", "release", "rollback", "call", "execute"
SAVEPOINT = re.compile(
    r"""\s*(savepoint|release|rollback)(?:\s+(?:work|transaction))?(?:\s+to)?(?:\s+savepoint)?\s+["`]?([^\s"`]+)"""
)
SQLALCHEMY_SAVEPOINT = "sa_savepoint_"  # its hooks know whether a rollback only ends a session that has read
FAILED_TRANSACTION = "25P02"
COUNT_IN_SETTING = (
    "select pg_catalog.set_config('{0}', "
    "(coalesce(nullif(pg_catalog.current_setting('{0}', true), ''), '0')::bigint + 1)::text, true)"
)
UNUSABLE_TABLE = (1142, 1146)  # of MySQL
CALL_REMEDY = "only a rollback of the entire transaction undoes that: call it after the inner block has succeeded"
WRITE_REMEDY = "a savepoint covers one database: set one in each, or declare the write with assent.outside()"


@dataclasses.dataclass(slots=True)
class Effect:
    """Something that a block has done."""

    kind: Kind | Literal["write", "foreign write", "statement", "failed statement"]
    description: str
    connection: object = None  # whose rollback undoes it: the framework's, if there is one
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


def may_change_savepoints(sql: str) -> bool:
    return any(map(sql.lower().__contains__, SAVEPOINT_WORDS))


def parse_savepoints(sql: object) -> list[tuple[str, str]]:
    """The verbs and names, in lower case."""
    if not isinstance(sql, str) or not may_change_savepoints(sql):
        return []
    statements = VALUE.sub(lambda found: found[1] or " ", sql).lower().split(";")
    return [(found[1], found[2]) for found in map(SAVEPOINT.match, statements) if found]


def follow_savepoints(connection: object, label: str, commands: list[tuple[str, str]]) -> None:
    if (scope := find_scope()) is None:
        return
    for verb, name in commands:
        stack = scope.savepoints.setdefault(connection, [])
        if verb != "savepoint":
            index = next((index for index in reversed(range(len(stack))) if stack[index][0] == name), None)
            if index is None:
                continue
            span = stack[index][1]
            del stack[index:]
            if verb == "release" or name.startswith(SQLALCHEMY_SAVEPOINT):
                continue
            span.roll_back(connection)
        stack.append((name, Span(scope.effects[-1], f"a savepoint at {label}")))  # a rollback keeps the savepoint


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
    """Asks the server of one member what its savepoints have enclosed, and what it has written in those of others.

    It counts the steps and requests in the transaction: in a setting on PostgreSQL, otherwise in a guard row.
    """

    def __init__(self, database: Database, owner: object, name: str, table: str, tx: "BaseTransaction") -> None:
        """`owner` is the connection of the framework, or else of the driver."""
        self.counts: collections.Counter[Kind] = collections.Counter()  # which the server should have
        self.statements = 0
        self._database, self._owner, self._name, self._table, self._tx = database, owner, name, table, tx
        self._pending: set[Kind] = set()
        self._lost: list[Kind] = []
        self._is_open = True
        self._is_asking = False
        self._row: tuple[str, str] | None = None
        self._enclosing: list[Span] = []  # the innermost savepoints of the other connections
        self._work: tuple[Effect, int] | None = None  # the statements in them, and the earlier count of writes
        self.sees_statements = database.intercept_statements(self._precede)

    async def add(self, kind: Kind) -> None:
        """Another thread or task may be using the connection, so a marker waits for a statement if it can."""
        if self._is_open and self._database.is_working():
            if self._database.needs_marker_now():
                await self._write(kind)
            else:
                self._pending.add(kind)

    def rewind(self, counts: collections.Counter[Kind]) -> None:
        """For a rollback that a framework has reported, to a savepoint that was set with these counts."""
        self.counts = counts
        self._pending.clear()

    async def _precede(self, sql: str, is_executed: bool) -> None:
        if not self._is_open or not self._database.is_working():
            return
        commands, scope = parse_savepoints(sql), find_scope()
        stacks = tuple(scope.savepoints.items()) if scope is not None and not commands else ()
        enclosing = [span for owner, stack in stacks if owner is not self._owner for _, span in stack[-1:]]
        is_stale = enclosing != self._enclosing or (self._work is not None and self._work[0].savepoint)
        if is_stale and not self._is_asking:
            self._enclosing = enclosing
            await self._count_writes(scope if enclosing else None)
        if self._pending and may_change_savepoints(sql):
            pending, self._pending = self._pending, set()
            for kind in pending:
                await self._write(kind)
        if commands and is_executed:
            follow_savepoints(self._owner, self._name, commands)

    async def _count_writes(self, scope: Scope | None) -> None:
        """Find out whether the last statements have written.  With `scope`, record those that follow."""
        database, work, self._work = self._database, self._work, None
        if work is None and scope is None:
            return
        self._is_asking = True
        try:
            if database.HAS_SETTINGS:  # asyncpg returns rows only for a statement with a value
                rows = await database.fetch(f"{PostgreSql.COUNT} + ?", 0)
                writes = int(rows[0][0]) if rows else None  # a pipeline of psycopg has no result yet
            else:
                writes = MySql.add_counts(await database.fetch(MySql.COUNT)).writes - self.statements
        except Exception as error:
            if read_error_code(error) != FAILED_TRANSACTION:
                raise
            writes = None
        finally:
            self._is_asking = False
        if writes is not None and work is not None and writes > work[1]:
            work[0].kind = "write"
        if writes is not None and scope is not None:
            self._work = Effect("statement", f"a write to {self._name}", self._owner), writes
            record_effect(scope, self._work[0])

    def _name_row(self, kind: Kind) -> tuple[str, str]:
        """It sorts before the others, because the rollback of an insert may leave a lock on the gap."""
        if self._row is None:
            call = Call(xid=f"!{self._tx.xid}", branch="", op="try", incarnation=self._tx._incarnation)
            self._row = make_scoped_key(call), secrets.token_hex(8)
        return self._row[0], f"{kind}s-{self._row[1]}"

    async def _write(self, kind: Kind) -> None:
        database, self._is_asking = self._database, True
        try:
            if database.HAS_SETTINGS:
                await database.execute(COUNT_IN_SETTING.format(f"assent.{kind}s"))
            else:
                await database.execute(database.UPSERT.format(table=self._table), *self._name_row(kind), TRIED, 0)
        except Exception as error:
            if (code := read_error_code(error)) in UNUSABLE_TABLE:
                warn_once(
                    f"savepoints in procedures at {self._name} are not checked, because {self._table} cannot be written"
                )
                return
            if code != FAILED_TRANSACTION:  # only a rollback can follow
                raise
        finally:
            self._is_asking = False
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
        await self._count_writes(None)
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
