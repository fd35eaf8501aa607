"""The library as users get it: a wheel, a git URL, its types, and the example."""
import importlib
import inspect
import os
import re
import shutil
import subprocess
import sys
from decimal import Decimal

import httpx
import pytest
from processes import free_ports, is_listening, until
from servers import SOURCES

LIBRARY = SOURCES / "client/python"
USERS_TEST = """
import importlib.metadata, pathlib, pytest, subprocess, sys, assent

@pytest.mark.parametrize("first", ["alembic", "assent", "assent.alembic"])
@pytest.mark.parametrize("plugins", [["alembic.autogenerate.*"], ["alembic.autogenerate.schemas", "alembic.autogenerate.tables"]])
def test_alembic_keeps_our_tables_without_an_import(first, plugins):
    program = f'''import {first}, alembic.autogenerate, alembic.migration, sqlalchemy
with sqlalchemy.create_engine("sqlite://").connect() as connection:
    for table in "assent_branch", "orders":
        connection.exec_driver_sql(f"create table {{table}} (id int)")
    context = alembic.migration.MigrationContext.configure(connection, opts={{"autogenerate_plugins": {plugins}}})
    print(*(table.name for _, table in alembic.autogenerate.compare_metadata(context, sqlalchemy.MetaData())))'''
    assert subprocess.check_output([sys.executable, "-Werror", "-c", program], text=True) == "orders\\n"

def test_it(assent_client):
    folder = pathlib.Path(assent.__file__).parent
    assert folder.parent.name == "installed" and (folder / "py.typed").exists()
    assert importlib.metadata.version("assent-client") == assent.__version__ == "VERSION"
    assert "tx.join" in importlib.metadata.metadata("assent-client")["Description"]
    assert assent_client.saga([assent.Step("")], wait=60).status == "COMMITTED"
"""


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_it_installs_and_its_fixture_works_outside_the_checkout(tmp_path, source):
    def run(*command, **variables):
        environment = {name: value for name, value in os.environ.items() if not re.match("PYTHONPATH|GIT_", name)}
        subprocess.run(command, cwd=tmp_path, env=environment | variables, check=True, timeout=300)

    pip, offline = [sys.executable, "-m", "pip", "-q"], ["--no-index", "--no-deps", "--no-build-isolation"]
    if source == "wheel":
        run(*pip, "wheel", *offline, LIBRARY)
        package = next(tmp_path.glob("assent_client-*-py3-none-any.whl"))
    else:
        shutil.copytree(LIBRARY, tmp_path / "clone/client/python")
        git = ["git", "-C", "clone", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"]
        for arguments in ["init", "-q"], ["add", "."], ["commit", "-qm", "copy"]:
            run(*git, *arguments)
        package = f"git+file://{tmp_path}/clone#subdirectory=client/python"
    run(*pip, "install", *offline, "--no-compile", "--target", "installed", package)
    version = re.search(r'ASSENT_VERSION "(.*)"', (SOURCES / "common/version.h").read_text())[1]
    (tmp_path / "test_user.py").write_text(USERS_TEST.replace("VERSION", version))
    tests = "test_user.py" if source == "wheel" else "test_user.py::test_it"  # both install the same entry points
    run(sys.executable, "-m", "pytest", "-q", "--basetemp=temporary", tests, PYTHONPATH="installed")


def test_the_fastapi_example(assent_node, postgresql):
    port = free_ports(1)[0]
    url = f"http://127.0.0.1:{port}"
    variables = {"ASSENT_ENDPOINTS": assent_node.url, "SHOP_URL": url, "SHOP_DATABASE": postgresql.dsn,
                 "SHOP_KEY": assent_node.key}
    command = [sys.executable, "-m", "uvicorn", "--app-dir", LIBRARY / "examples", "--port", str(port), "shop:app"]
    with subprocess.Popen(command, env=os.environ | variables) as shop, httpx.Client(trust_env=False, timeout=90) as http:
        try:
            until(lambda: shop.poll() is not None or is_listening(port), "the shop listens")
            statuses = [http.put(f"{url}/orders/{number}?item=book").json()["status"] for number in (1, 1, 2)]
            assert statuses == ["COMMITTED", "COMMITTED", "ROLLED_BACK"]
            assert http.post(f"{url}/release", headers={"Assent-Xid": "order-1"}).status_code == 401
        finally:
            shop.kill()
    assert postgresql.run("select * from invoice") == [("order-1", Decimal("19.90"))]
    assert postgresql.run("select count from stock") == [(0,)]


def test_the_tutorials_participant_has_under_15_lines():
    page = (SOURCES / "docs/modes/participants.md").read_text(encoding="utf-8")
    assert len(re.search(r"(?s)cat > bank\.py <<'EOF'\n(.*?)\nEOF", page)[1].splitlines()) < 15


@pytest.mark.parametrize("removal, module", [
    ("import sqlalchemy.orm; del sqlalchemy.orm.SessionTransaction._prepare_impl", "assent.sqlalchemy"),
    ("import django.db.backends.utils as u; del u.CursorWrapper.callproc", "assent.django"),
    ("import httpx; del httpx.Client._send_single_request", "assent.httpx")])
def test_a_framework_without_an_expected_member_is_refused_on_import(removal, module):
    ended = subprocess.run([sys.executable, "-c", f"{removal}; import {module}"], capture_output=True, text=True)
    assert "ImportError: assent does not support" in ended.stderr


def test_a_steps_annotations_may_be_imported_only_for_the_type_checker(tmp_path):
    # Python defers them, and by default evaluates them when a signature is read.
    program = '''
import typing, sqlalchemy, assent
if typing.TYPE_CHECKING:
    from shop import Receipt, Session

def refund(session: Session, amount: int) -> None: ...

@assent.Steps(sqlalchemy.create_engine("sqlite:///shop.db")).saga_step(compensate=refund, require_transaction=False)
def debit(session: Session, amount: int) -> Receipt:
    return session.scalar(sqlalchemy.select(amount))

print(debit(3))
'''
    assert subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True, timeout=60) == "3\n"


def test_every_signature_of_the_library_can_be_read():
    """As help() and mock.create_autospec() do, which evaluate deferred annotations."""
    names = [".".join(path.relative_to(LIBRARY).with_suffix("").parts).removesuffix(".__init__")
             for path in LIBRARY.glob("assent/**/*.py") if "\nlazy " in path.read_text()]
    members = [member for name in names for member in vars(importlib.import_module(name)).values()
               if getattr(member, "__module__", None) == name]
    members += [member for kind in members if inspect.isclass(kind) for member in vars(kind).values()]
    assert [inspect.signature(member) for member in members if inspect.isfunction(member)]
