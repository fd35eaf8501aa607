"""The direction of the library's imports, what it replaces in other packages, and what that costs other code."""
import ast
import inspect
import json
import re
import secrets
import subprocess
import sys

import pytest
import stacks
import werkzeug.local
from servers import SOURCES
from sqlalchemy import orm
from test_guard import make_request

import assent
from assent._base.blocking import run

LIBRARY = SOURCES / "client/python/assent"
# A module imports only from its own layer and from earlier ones.  "" stands for the public modules.
LAYERS = ["_errors", "_base", "_protocol", "_databases", "_participants", "_transactions", "_steps", "_outbox", "_processes",
          "_services", "_integrations", "_testing", ""]

# Every attribute of another package that the library replaces, by the test that needs it.
AT_START = {
    "test_an_atomic_that_has_written_around_a_transaction": "Atomic.__enter__",
    "test_an_atomic_that_rolls_back_silently_fails_its_step": "Atomic.__exit__",
    "test_copy_is_a_write": "CursorWrapper.copy CursorWrapper.copy_expert CursorWrapper.copy_from BaseDatabaseWrapper.commit",
    "test_djangos_other_ways_to_write": "CursorWrapper.callproc",
    "test_an_unread_error_of_a_procedure_fails_the_block": "CursorWrapper.__exit__",
    "test_a_write_that_django_has_rolled_back_is_not_flagged": "BaseDatabaseWrapper.rollback",
    "test_set_rollback_holds_after_a_caught_error": "BaseDatabaseWrapper.set_rollback",
    "test_django_cannot_reconnect_inside_a_block": "BaseDatabaseWrapper.connect",
    "test_a_view_may_close_its_connection_after_the_block": "BaseDatabaseWrapper.close BaseDatabaseWrapper.ensure_connection",
    "test_close_old_connections_leaves_that_of_a_block": "BaseDatabaseWrapper.close_if_unusable_or_obsolete",
    "test_a_write_that_hides_in_a_locking_query_is_flagged": "BaseDatabaseWrapper._close",
    "test_an_object_that_precedes_the_block_loses_no_update": "Model.from_db",
    "test_a_bulk_update_cannot_overwrite_the_change_of_another_transaction": "QuerySet.bulk_update",
    "test_the_redirect_of_a_valid_form_is_a_success": "FormMixin.form_valid BaseDeleteView.form_valid",
    "test_a_view_without_the_decorator": "BaseHandler.make_view_atomic Flask.dispatch_request",
    "test_the_final_response_must_agree_with_the_work": "BaseHandler.get_response Flask.finalize_request FastAPI.__call__",
    "test_an_asynchronous_middleware_cannot_report_a_failed_block_as_done": "BaseHandler.get_response_async",
    "test_an_exception_that_becomes_a_successful_response": "BaseHandler.process_exception_by_middleware Router.__call__",
    "test_the_response_of_fastapi_decides_without_incoming":
        "fastapi.routing.run_endpoint_function fastapi.routing.solve_dependencies",
    "test_a_synchronous_dependency_may_begin_the_transaction": "fastapi.dependencies.utils.contextmanager_in_threadpool",
    "test_a_service_does_not_start_with_a_wrong_setting": "Starlette.__call__",
    "test_a_savepoint_cannot_roll_back_around_a_step": "Connection.begin_nested",
    "test_the_commit_of_an_engines_raw_connection_is_a_write": "Engine.raw_connection",
    "test_a_change_in_a_session_that_has_begun_before_the_block_is_not_lost_silently":
        "InstanceState._modified_event Session._delete_impl",
    "test_a_session_of_a_request_that_is_closed_without_a_commit": "Session.close Session.reset",
    "test_an_exception_may_close_an_asynchronous_session_with_changes":
        "AsyncSession.__aexit__ AsyncSession.aclose AsyncSession.close AsyncSession.reset",
}
# Those that it replaces only when the application has handed it such an object, or has done such work.  Like psycopg's
# cursors, it follows those of psycopg2 that are written in Python, whose names vary.
ON_DEMAND = {
    "test_a_thread_sees_the_block_from_which_a_helper_has_returned": "Thread.start ThreadPoolExecutor.submit",
    "test_a_task_finds_the_rows_of_a_block_from_which_a_helper_has_returned": "Celery.send_task",
    "test_a_task_that_outlives_a_failed_block_cannot_write": "AsyncConnection.wait Connection._check_open Connection.query",
    "test_an_unread_error_of_a_procedure_fails_the_block": "Connection._safe_close_cursor",
    "test_a_savepoint_in_sql": "Cursor.execute Cursor.executemany AsyncCursor.execute AsyncCursor.executemany",
    "test_psycopgs_savepoint_around_a_stream_or_another_database": "Cursor.copy AsyncCursor.copy",
    "test_a_drivers_savepoint":
        "Transaction.__enter__ Transaction.__exit__ AsyncTransaction.__aenter__ AsyncTransaction.__aexit__",
    "test_the_rows_are_those_of_an_ordinary_request": "Engine.connect",
    "test_djangos_pool_is_left_to_the_callers": "DatabaseWrapper.close_pool",
    "test_uvicorn_waits_for_the_hooks_of_joined_requests": "Server.shutdown",
}

PRELUDE = """
import concurrent.futures, http.client, json, multiprocessing.pool, smtplib, subprocess, sys, threading, types
import aiomysql, asyncpg, celery.app.base, django.conf, fastapi, flask, httpx, psycopg, psycopg2.extras, pymysql
import requests, uvicorn, sqlalchemy.ext.asyncio, sqlalchemy.orm
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
import django.core.cache.backends.locmem, django.core.handlers.wsgi, django.core.mail, django.views.generic

def list_patches():
    modules = [module for name, module in list(sys.modules.items()) if not name.startswith(("assent", "__main__"))]
    classes = [kind for module in modules for kind in vars(module).values()
               if issubclass(type(kind), type) and not str(kind.__module__).startswith("assent")]
    return {f"{owner.__name__}.{name}" for owner in {*modules, *classes} for name, value in vars(owner).items()
            if type(value) in (types.FunctionType, property, classmethod)
            for function in [getattr(value, "fget", getattr(value, "__func__", value))]
            if getattr(function, "__globals__", {}).get("__name__", "").startswith("assent")}
"""


def run_program(program):
    return json.loads(subprocess.check_output([sys.executable, "-c", program], timeout=120))


def find_layer(parts):
    return LAYERS.index(parts[0] if parts and parts[0] in LAYERS else "")


def list_imports(module):
    """Except the lazy imports whose names occur only in annotations."""
    nodes = list(ast.walk(module))
    annotations = {part for node in nodes for field in ("annotation", "returns") if getattr(node, field, None)
                   for part in ast.walk(getattr(node, field))}
    used = {node.id for node in nodes if isinstance(node, ast.Name) and node not in annotations}
    return [node for node in nodes if isinstance(node, ast.ImportFrom) and node.level
            if not node.is_lazy or any((alias.asname or alias.name) in used for alias in node.names)]


def test_imports_point_one_way():
    imports = []
    for path in LIBRARY.rglob("*.py"):
        parts = path.relative_to(LIBRARY).with_suffix("").parts
        for node in list_imports(ast.parse(path.read_text())):
            package = [*parts[:-node.level], *(node.module.split(".") if node.module else [])]
            imports += [(parts, [*package, alias.name]) for alias in node.names]
    assert len(imports) > 300
    assert [(source, target) for source, target in imports if find_layer(source) < find_layer(target)] == []


def test_importing_the_library_imports_no_optional_package():
    """A lazy import is resolved by the first use of its name, even in an annotation of a dataclass."""
    loaded = run_program("import json, sys, assent; print(json.dumps([*sys.modules]))")
    assert {"alembic", "django", "fastapi", "flask", "greenlet", "psycopg", "psycopg2", "sqlalchemy"} & set(loaded) == set()


def test_the_patches_are_those_of_the_list():
    at_start, on_demand = run_program(PRELUDE + """
import assent, assent.django, assent.fastapi, assent.flask, assent.httpx, assent.requests, assent.sqlalchemy
client, engine = assent.Client("127.0.0.1:9"), sqlalchemy.create_engine("sqlite://")
assent.Guard(key="k" * 32), assent.Outbox(client, "shop"), assent.Steps(engine, url="http://127.0.0.1:9", key="k" * 32)
at_start = list_patches()

from assent._databases import hook_threads, late_tasks, psycopg_hooks
from assent._integrations.sqlalchemy import internals, joined_connections
from assent._integrations.django import spares
from assent._participants import held_blocks
from django.db.backends.postgresql.base import DatabaseWrapper
spares.create_spare(DatabaseWrapper({"OPTIONS": {"pool": True}}))
hook_threads.watch_shutdown(), psycopg_hooks.install_psycopg_hooks(), held_blocks.watch_readers()
internals.listen_to_closing(print)
for kind in asyncpg.Connection, psycopg.AsyncConnection, aiomysql.Connection:
    late_tasks.watch_class(kind)
print(json.dumps([[*at_start], [*list_patches() - at_start]]))
""")
    assert sorted(at_start) == sorted(" ".join(AT_START.values()).split())
    assert sorted(on_demand) == sorted(" ".join(ON_DEMAND.values()).split())
    tests = "".join(path.read_text() for path in (SOURCES / "tests/python").glob("test_*.py"))
    assert {*AT_START, *ON_DEMAND} - set(re.findall(r"def (test_\w+)", tests)) == set()


@pytest.mark.parametrize("is_first", [True, False])
def test_the_patch_of_threads_works_beside_that_of_an_error_tracker(is_first):
    """Such a package replaces `run` of the thread, and reads the function of the earlier value."""
    assert run_program(f"""
import json, threading
from assent._participants.held_blocks import watch_readers

def install_tracker():
    def start_traced(thread, start=threading.Thread.start):
        function = thread.run.__func__
        thread.run = lambda: (calls.append("tracker"), function(thread))
        start(thread)
    threading.Thread.start = start_traced

calls = []
for install in (watch_readers, install_tracker)[::{1 if is_first else -1}]:
    install()
(thread := threading.Thread(target=calls.append, args=["work"])).start()
thread.join()
print(json.dumps(calls))
""") == ["tracker", "work"]


@pytest.mark.parametrize("kind", ["Client('127.0.0.1:9')", "Guard(key='k' * 32)",
                                  "Steps(engine, url='http://127.0.0.1:9', key='k' * 32)"])
def test_the_listeners_exist_before_the_first_block(kind):
    """SQLAlchemy fails a statement of another thread if a listener is added while it runs."""
    assert run_program(f"""
import json, sqlalchemy.orm, assent
engine = sqlalchemy.create_engine("sqlite://")
assent.{kind}
print(json.dumps([bool(engine.dispatch.after_cursor_execute), bool(sqlalchemy.orm.Session().dispatch.before_flush)]))
""") == [True, True]


def test_an_ordinary_query_makes_few_calls_in_the_library():
    assert run_program("""
import json, sys, sqlalchemy, django.conf, django.db.models, assent
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
assent.Client("127.0.0.1:9")

def count_calls(execute):
    execute("SELECT 1")
    modules = []
    sys.setprofile(lambda frame, event, _: event == "call" and modules.append(frame.f_globals["__name__"]))
    execute("SELECT 1")
    sys.setprofile(None)
    return sum(module.startswith("assent") for module in modules)

connection = sqlalchemy.create_engine("sqlite://").connect()
print(json.dumps([count_calls(connection.exec_driver_sql), count_calls(django.db.connection.cursor().execute)]))
""") == [2, 1]


def test_no_lock_is_created_on_import():
    """gevent may replace the locks later, and its greenlets cannot share an earlier one."""
    assert run_program("""
import json, threading, assent._databases.deadlines
threading.Condition = type("Replaced", (threading.Condition,), {})
print(json.dumps(type(assent._databases.deadlines.alarms._changed).__name__))
""") == "Replaced"


@pytest.mark.parametrize("name, driver", [("sqlite", "sqlite3"), ("mariadb", "pymysql"), ("mariadb", "mysqlclient")])
def test_a_connection_may_be_the_proxy_of_a_tracer(request, name, driver):
    server, guard, key = request.getfixturevalue(name), assent.Guard(key=None), secrets.token_hex(8)
    layer = stacks.Driver(driver, server)
    run(layer.open())
    proxy = werkzeug.local.LocalProxy(lambda: layer.handle)
    guard.create_table(proxy)
    for _ in range(2):
        with guard.enter(proxy, make_request("action", key, "5")) as call:
            if call.first:
                proxy.cursor().execute(f"insert into account values ('{key}', 7)")
    proxy.close()
    assert server.run(f"select balance from account where id = '{key}'")[0][0] == 7


def test_the_replaced_close_of_a_session_keeps_its_parameters():
    assent.Guard(key=None)
    assert list(inspect.signature(orm.Session.close, follow_wrapped=False).parameters) == ["self"]
