"""Finds work that stays although a savepoint around it has rolled back.

    evidence                                      on                                    it covers
    the statements that name a savepoint          members, aliases and engines          steps, requests, members' writes
    the frameworks' transactions and sessions     aliases and engines                   the same
    a marker in the transaction                   members, also within a procedure      the same

The marker holds the number of the block's effects so far.  A rollback to a savepoint restores its earlier value, and a
release keeps it.  A savepoint of our own could not be the marker, because a release removes it too.
"""

import dataclasses
import functools
import re
import secrets
from collections.abc import Awaitable, Callable
from typing import Any, Literal

from .._base.call import Call, make_scoped_key
from .._base.scope import Block, Scope, current, warn_once
from .database import Database, read_error_code, suppress_codes
from .foreign import FAILED_TRANSACTION, count_server_writes
from .rows import TRIED
from .sql_text import strip_values

# No statement without one of these words can set, release or roll back to a savepoint of its transaction.
SAVEPOINT_WORDS = "savepoint", "release", "rollback", "call", "execute"
SAVEPOINT_WORD = re.compile(rf"\b(?:{'|'.join(SAVEPOINT_WORDS)})\b", re.IGNORECASE)
SAVEPOINT = re.compile(
    r"""\s*(savepoint|release|rollback)(?:\s+(?:work|transaction))?(?:\s+to)?(?:\s+savepoint)?\s+["`]?([^\s"`]+)"""
)
SQLALCHEMY_SAVEPOINT = "sa_savepoint_"  # its hooks know whether a rollback only ends a session that has read
GENERATED_NAME = re.compile(rf"{SQLALCHEMY_SAVEPOINT}\d+|s\d+_x\d+|assent_\w+")  # which no procedure knows
SETTING = "assent.marker"
UNUSABLE_TABLE: tuple[int, ...] = (1142, 1146)  # of MySQL
CALL_REMEDY = "only a rollback of the entire transaction undoes that: call it after the inner block has succeeded"
WRITE_REMEDY = "a savepoint covers one database: set one in each, or declare the write with assent.outside()"


@dataclasses.dataclass(slots=True, eq=False)
class Effect:
    """Something that a block has done."""

    kind: Literal["step", "request", "write", "foreign write", "statement", "failed statement", "change"]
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


async def record_call(scope: Scope, kind: Literal["step", "request"], description: str) -> None:
    record_effect(scope, Effect(kind, description))
    for markers in tuple(marker for group in scope.markers for marker in group):
        await markers.note_call()


class Span:
    """The effects since the begin of a savepoint or a local transaction."""

    def __init__(self, effects: list[Effect], name: str, start: int | None = None) -> None:
        self._effects, self._name = effects, name
        self._start = len(effects) if start is None else start
        self._restarts: dict[int, int] = {}  # by the id of a connection

    def _list_all(self) -> list[Effect]:
        numbered = enumerate(self._effects[self._start :], self._start)
        return [effect for index, effect in numbered if index >= self._restarts.get(id(effect.connection), 0)]

    def list_effects(self, connection: object) -> list[Effect]:
        return [effect for effect in self._list_all() if effect.connection is connection]

    def restart(self, connection: object) -> None:
        """What has been done on that connection so far is no longer part of it."""
        self._restarts[id(connection)] = len(self._effects)

    def undo(self, connection: object) -> None:
        for effect in self.list_effects(connection):
            effect.is_undone = True

    def abandon(self) -> None:
        """The application expects that none of the effects stay."""
        for effect in self._list_all():
            effect.savepoint = effect.savepoint or self._name

    def roll_back(self, connection: object) -> None:
        self.undo(connection)
        self.abandon()


def may_change_savepoints(sql: str) -> bool:
    return any(map(sql.lower().__contains__, SAVEPOINT_WORDS)) and SAVEPOINT_WORD.search(sql) is not None


def parse_savepoints(sql: object) -> list[tuple[str, str]]:
    """The verbs and names, in lower case."""
    if not isinstance(sql, str) or not may_change_savepoints(sql):
        return []
    statements = strip_values(sql).lower().split(";")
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


def has_work(block: Block) -> bool:
    """On any connection, or in a step or another service."""
    return bool(block.outside_write) or any(
        effect.kind in ("step", "request", "write", "foreign write") and not effect.is_undone
        for effect in block.effects[-1]
    )


def has_changes(block: Block) -> bool:
    """Those that the rollback of its transaction would undo."""
    effects = block.effects[-1]
    return any(one.kind in ("write", "step", "request") and not one.is_undone for one in effects)


def check_losses(block: Block) -> None:
    """Call it before the commit, and after `Markers.check()`."""
    for effect in block.effects[-1]:
        if effect.savepoint and not effect.is_undone and effect.kind in ("step", "request", "write"):
            remedy = WRITE_REMEDY if effect.kind == "write" else CALL_REMEDY
            loss = f"{effect.savepoint} has rolled back, but {effect.description} has run inside it, and {remedy}"
            block.record_loss(loss)
    block.check_loss()


class Markers:
    """Asks the server of one member what its savepoints have enclosed, and what it has written in those of others.

    The marker is a setting on PostgreSQL, and otherwise the token of a guard row.
    """

    def __init__(self, database: Database, owner: object, name: str, table: str, block: Block) -> None:
        """`owner` is the connection of the framework, or else of the driver."""
        self.statements = 0  # that the server counts as writes, although they store no work
        self.observers: list[Callable[[str], object]] = []  # they get each statement of the application
        self.preceding: list[Callable[[str], Awaitable[None]]] = []  # the same, and may run statements
        self._database, self._owner, self._name, self._table, self._block = database, owner, name, table, block
        self._effects = block.effects[-1]
        self._position = 0  # the marker that the server should have
        self._positions: dict[str, int] = {}  # the same at each savepoint
        self._may_be_lost = False
        self._prepared: str | None = None  # no statement of ours may come between it and its execution
        self._is_open = True
        self._is_asking = False
        self._enclosing: list[Span] = []  # the innermost savepoints of the other connections
        self._work: tuple[Effect, int] | None = None  # the statements in them, and the earlier count of writes
        self.sees_statements = database.intercept_statements(self._precede)
        block.markers[-1].append(self)

    async def note_call(self) -> None:
        """Another thread or task may be using the connection, so a marker waits for a statement if it can."""
        if self._is_open and self._database.is_working() and self._database.needs_marker_now():
            await self._renew_marker()
            self._may_be_lost = True

    def follow(self, commands: list[tuple[str, str]]) -> None:
        for verb, name in commands:
            if verb == "savepoint":
                self._positions[name] = self._position
            elif verb == "rollback" and self._is_followed(name):
                self._position = self._positions.get(name, 0)
            follow_savepoints(self._owner, self._name, [(verb, name)])

    def _is_followed(self, name: str) -> bool:
        """Whether a rollback to this savepoint is reported without the marker."""
        stack = () if (scope := find_scope()) is None else scope.savepoints.get(self._owner, ())
        return name.startswith((SQLALCHEMY_SAVEPOINT, "assent_")) or any(name == known for known, _ in stack)

    async def _precede(self, sql: str, is_executed: bool) -> None:
        if not self._is_open or not self._database.is_working():
            return
        for precede in self.preceding:
            await precede(sql)
        commands, scope = parse_savepoints(sql), find_scope()
        stacks = tuple(scope.savepoints.items()) if scope is not None else ()
        others = [span for key, stack in stacks if key is not self._owner and key is not self for _, span in stack[-1:]]
        is_hidden = may_change_savepoints(sql) and (
            not commands or any(verb == "rollback" and not self._is_followed(name) for verb, name in commands)
        )
        if not self._is_asking and (not is_executed or sql != self._prepared):
            names = [name for verb, name in commands if verb == "savepoint"]
            if is_hidden or any(scope is None or not GENERATED_NAME.fullmatch(name) for name in names):
                self._enclosing = []
                await self._count_writes(None)
                await self._renew_marker(covers_own=bool(others))
            enclosing = [] if commands else others
            if enclosing != self._enclosing or (self._work is not None and self._work[0].savepoint):
                self._enclosing = enclosing
                await self._count_writes(scope if enclosing else None)
        self._prepared = None if is_executed else sql
        if is_executed:
            for observe in () if self._is_asking else self.observers:
                observe(sql)
            self.follow(commands)
            self._may_be_lost |= is_hidden
            if is_hidden and scope is not None:  # it may set a savepoint, so the other members count their writes
                scope.savepoints[self] = [("", Span([], ""))]

    async def _count_writes(self, scope: Scope | None) -> None:
        """Find out whether the last statements have written.  With `scope`, record those that follow."""
        database, work, self._work = self._database, self._work, None
        if work is None and scope is None:
            return
        self._is_asking = True
        try:
            writes = await count_server_writes(database)
        finally:
            self._is_asking = False
        writes = None if writes is None else writes - self.statements
        if writes is not None and work is not None and writes > work[1]:
            work[0].kind = "write"
        if writes is not None and scope is not None:
            self._work = Effect("statement", f"a write to {self._name}", self._owner), writes
            record_effect(scope, self._work[0])

    @functools.cached_property
    def _row(self) -> tuple[str, str]:
        """It sorts before the others, because the rollback of an insert may leave a lock on the gap."""
        tx = self._block.tx
        assert tx is not None
        call = Call(xid=f"!{tx.xid}", branch="", op="try", incarnation=tx._incarnation)
        return make_scoped_key(call), f"steps-{secrets.token_hex(8)}"

    async def _ask(self, sql: str, *values: str | int) -> tuple[Any, ...] | None:
        self._is_asking = True
        try:
            return await self._database.execute(sql, *values)
        finally:
            self._is_asking = False

    async def _renew_marker(self, covers_own: bool = False) -> None:
        """Unless the effects since the last one need none."""
        await self._check_marker()
        database, position = self._database, len(self._effects)
        if not any(
            effect.kind in ("step", "request", "write", "statement")
            and (covers_own or effect.connection is not self._owner)
            for effect in self._effects[self._position :]
        ):
            return
        try:
            if database.HAS_SETTINGS:
                await self._ask(f"set local {SETTING} = {position}")
            else:
                sql = database.UPSERT.format(table=self._table).replace("calls = ", "token = ?, calls = ", 1)
                await self._ask(sql, *self._row, TRIED, position, position)
                self.statements += 1
        except Exception as error:
            if (code := read_error_code(error)) in UNUSABLE_TABLE:
                warn_once(
                    f"savepoints in procedures at {self._name} are not checked, because {self._table} cannot be written"
                )
                return
            if code != FAILED_TRANSACTION:  # only a rollback can follow
                raise
        self._position = position

    async def _check_marker(self) -> None:
        if not self._may_be_lost or not self._position:
            return
        with suppress_codes(FAILED_TRANSACTION):
            if self._database.HAS_SETTINGS:
                row = await self._ask("select pg_catalog.current_setting(?, true)", SETTING)
            else:
                row = await self._ask(f"select token from {self._table} where xid = ? and branch = ?", *self._row)
            if row is None and self._database.HAS_SETTINGS:  # a pipeline of psycopg has no result yet
                return
            if (found := int(row[0] or 0) if row else 0) < self._position:
                Span(self._effects[: self._position], f"a savepoint at {self._name}", found).roll_back(self._owner)
                self._position = found
            self._may_be_lost = self._database.needs_marker_now()

    async def check(self) -> None:
        """Call it at the end of the work, and then verify that the transaction has not failed."""
        self._is_open = False
        await self._count_writes(None)
        await self._check_marker()
