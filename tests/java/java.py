#!/usr/bin/env python3
"""Tests and measures the Java libraries against private servers.

    java.py BUILD CACHE install                   builds the libraries if they have changed, as every other part does first
    java.py BUILD CACHE tutorial                  follows the two tutorials of docs/modes/xa.md, and the quickstart
    java.py BUILD CACHE chain                     one transaction over Spring, Django and Spring; see chain/chain.py
    java.py BUILD CACHE brokers [ORDERS]          follows docs/modes/sagas.md, and kills its parts; see chain/orders.py
    java.py BUILD CACHE suite [CLASS...]          runs the JUnit tests in src/
    java.py BUILD CACHE steps [CLASS...]          runs those of @SagaStep and @TccStep, in steps/src/
    java.py BUILD CACHE fixture [CLASS...]        runs those of @AssentTest, in fixture/src/ and in the example project
    java.py BUILD CACHE matrix [VERSION...]       runs those of the starter with each Spring Boot version; by default the oldest
    java.py BUILD CACHE benchmark [SECONDS]       transfers under assent, Narayana and Atomikos; 20 s a round
BUILD holds node/assentd.  CACHE keeps a Maven repository and the compiled tests.  Exit status 77: a program is missing."""
import atexit
import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parent.parent
LIBRARY = SOURCES / "client/java"
EXAMPLE = SOURCES / "tests/projects/java"
sys.path.append(str(HERE.parent / "lib"))
from brokers import Kafka, RabbitMq  # noqa: E402
from chain.chain import run_chain  # noqa: E402
from chain.orders import run_orders  # noqa: E402
from databases import POSTGRESQL  # noqa: E402
from isolation import isolate_network  # noqa: E402
from pages import read_page  # noqa: E402
from processes import free_ports, require  # noqa: E402
from servers import PASSWORD, Servers  # noqa: E402

# A JVM that lives for seconds spends most of them in its optimizing compiler.  The benchmark keeps it.
QUICK_START = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
BOOT = "4.2.1"
OLDEST_BOOT = "3.5.16"  # the libraries are compiled against it
INSTALL = "mvn -q -f assent/client/java install"
MOVED_IN_BOOT_4 = {"actuate.health": "health.contributor", "test.autoconfigure.jdbc": "jdbc.test.autoconfigure",
                   "test.autoconfigure.orm.jpa": "data.jpa.test.autoconfigure", "autoconfigure.jdbc": "jdbc.autoconfigure",
                   "web.client": "restclient"}


def copy_library(target):
    shutil.copytree(LIBRARY, target, ignore=shutil.ignore_patterns("target"))


def digest(*files):
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()


def digest_library():
    return digest(*sorted(file for file in LIBRARY.rglob("*") if file.is_file() and "target" not in file.parts))


def is_current(stamp, value):
    return stamp.exists() and stamp.read_text() == value


def use_repository(cache):
    cache.mkdir(parents=True, exist_ok=True)
    os.environ["MAVEN_OPTS"] = f"{os.getenv('MAVEN_OPTS', '')} {' '.join(QUICK_START)} -Dmaven.repo.local={cache}/repository"


@contextlib.contextmanager
def lock_folder(folder):
    """Maven locks each artifact that it downloads, so only our own builds need this."""
    with open(folder / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def compile_tests(cache, folder, boot=BOOT, project=HERE):
    """Returns the class path of `project` with this Spring Boot.  It has copies of our jars, which a later build may replace."""
    install_library(cache)
    home = cache / f"{'-'.join(project.relative_to(HERE.parent).parts)}-{boot}"
    home.mkdir(exist_ok=True)
    with lock_folder(home):
        entries = build_class_path(home, folder, boot, project).split(":")
    jars = folder / "repository/assent"
    jars.mkdir(parents=True, exist_ok=True)
    copies = {entry: jars / Path(entry).name for entry in entries if "/repository/assent/" in entry}
    with lock_folder(cache):
        for entry, copy in copies.items():
            if not copy.exists():
                shutil.copy(entry, copy)
    return ":".join(str(copies.get(entry, entry)) for entry in entries)


def compile_for_script():
    """Returns the class path of the tests for another script.  Its copies of our jars last until that script ends."""
    use_repository(cache := SOURCES / "build/java")
    folder = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, folder)
    return compile_tests(cache, Path(folder))


def install_library(cache):
    """Runs the command of the tutorials on a copy of the sources, if they have changed."""
    with lock_folder(cache), tempfile.TemporaryDirectory() as folder:
        if not is_current(cache / "installed", sources := digest_library()):
            copy_library(Path(folder, "assent/client/java"))
            subprocess.run(INSTALL.split(), check=True, cwd=folder)
            (cache / "installed").write_text(sources)


def run_install(_build, cache, _folder, _arguments):
    install_library(cache)


def build_class_path(home, folder, boot, project):
    """Compiles the tests into `home` if their sources have changed."""
    poms = digest(project / "pom.xml", *sorted(LIBRARY.glob("**/pom.xml")))
    if not is_current(home / "resolved", poms):
        profiles = ["-Pboot-4.0"] if is_at_least(boot, "4.0") else []
        subprocess.run(["mvn", "-B", "-q", "-f", project,
                        "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath",
                        f"-Dboot.version={boot}", *profiles, f"-Dmdep.outputFile={home}/classpath"], check=True)
        (home / "resolved").write_text(poms)
    jars, sources = (home / "classpath").read_text(), sorted(project.glob("src/**/*.java"))
    sources += sorted(EXAMPLE.glob("src/**/*.java")) if project.name == "fixture" else []
    if not is_current(home / "compiled", digest(*sources) + digest_library()):
        shutil.rmtree(home / "classes", ignore_errors=True)
        subprocess.run(["javac", *(f"-J{option}" for option in QUICK_START), "-proc:none", "-parameters", "-encoding", "UTF-8",
                        "-Xlint:-removal",  # applications still use RestTemplate, and so do the tests
                        "-cp", jars, "-d", home / "classes",
                        *(adapt_to_boot_4(sources, folder) if is_at_least(boot, "4.0") else sources)], check=True)
        (home / "compiled").write_text(digest(*sources) + digest_library())
    return f"{home}/classes:{HERE}/resources:{jars}"


def is_at_least(version, first):
    return [int(part) for part in version.split(".")[:2]] >= [int(part) for part in first.split(".")]


def adapt_to_boot_4(sources, folder):
    """Returns copies of the sources with the new package names."""
    folder.mkdir(exist_ok=True)
    for source in sources:
        text = source.read_text(encoding="utf-8")
        for old, new in MOVED_IN_BOOT_4.items():
            text = text.replace(f"import org.springframework.boot.{old}.", f"import org.springframework.boot.{new}.")
        (folder / source.name).write_text(text, encoding="utf-8")
    return [folder / source.name for source in sources]


def describe(servers):
    """What the Java programs learn about the servers."""
    return {**os.environ, "TEST_SOURCES": str(SOURCES), "TEST_PASSWORD": PASSWORD,
            "TEST_NODES": ",".join(servers.cluster.list_addresses()),
            "TEST_NODE_PIDS": ",".join(str(node.process.pid) for node in servers.cluster.nodes),
            "TEST_PARTICIPANT_PORT": str(servers.participant_port),
            "TEST_POSTGRESQL": f"jdbc:postgresql://127.0.0.1:{servers.postgresql.port}/bank",
            "TEST_MARIADB": f"jdbc:mariadb://127.0.0.1:{servers.mariadb.port}/bank"}


def run_suite(build, cache, folder, classes, project=HERE):
    path = compile_tests(cache, folder, os.getenv("ASSENT_SPRING_BOOT", BOOT), project)
    isolate_network()
    with Servers(build, folder) as servers:
        servers.start_databases()
        servers.start_cluster(3 if project == HERE else 1)
        environment = {**describe(servers), "TEST_SECURE_NODE": servers.start_secure_node() if project == HERE else ""}
        environment["TEST_PAIR"] = "\n".join(servers.start_pair()) if project == HERE else ""
        if mysqld := os.getenv("ASSENT_MYSQLD"):
            environment |= {"TEST_POOLER_PORT": str(servers.start_pooler()), "TEST_MYSQL_PORT": str(servers.start_mysql(mysqld))}
        else:
            print("SKIPPED: JTA on MySQL and behind PgBouncer, because ASSENT_MYSQLD does not name MySQL's mysqld", flush=True)
        run_junit(path, classes, folder, environment)


def run_junit(path, classes, folder, environment):
    selection = [f"--include-classname=.*{name}" for name in classes]
    subprocess.run(["java", *QUICK_START, "-Xmx768m", "-cp", path,
                    "org.junit.platform.console.ConsoleLauncher", "execute",
                    f"--scan-classpath={path.split(':')[0]}", *selection, "--fail-if-no-tests", "--disable-banner",
                    "--disable-ansi-colors", "--details-theme=ascii"], check=True, cwd=folder, env=environment)


def run_fixture(build, cache, folder, classes):
    """The fixture starts its own node.  The example's process and the recipes are those that the manual shows."""
    process = (EXAMPLE / "src/main/java/shop/Fulfilment.java").read_text(encoding="utf-8").split("\n\n", 2)[2]
    assert process in (SOURCES / "docs/build/processes.md").read_text(encoding="utf-8")
    recipes = (HERE / "fixture/src/assent/fixture/Recipes.java").read_text(encoding="utf-8")
    for name in "make-a-request-safe-to-retry", "find-out-why-an-order-failed":
        [recipe] = re.findall(r"```java\n(.*?)```", read_page(SOURCES / f"docs/build/failures.md#{name}"), re.DOTALL)
        assert textwrap.indent(recipe, "    ") in recipes, name
    checkout = (HERE / "fixture/src/assent/fixture/CheckoutTest.java").read_text(encoding="utf-8").split("*/\n", 1)[1]
    assert checkout in (SOURCES / "docs/build/testing.md").read_text(encoding="utf-8")
    compiled, others = compile_tests(cache, folder, os.getenv("ASSENT_SPRING_BOOT", BOOT), HERE / "fixture").split(":", 1)
    isolate_network()
    with Servers(build, folder) as servers:
        servers.start_databases()
        for name in "shop", "workers":
            servers.postgresql.execute(f"create database {name} owner assent")
        environment = {**os.environ, "ASSENTD": f"{build}/node/assentd", "SPRING_DATASOURCE_USERNAME": "assent",
                       "SPRING_DATASOURCE_PASSWORD": PASSWORD,
                       "SPRING_DATASOURCE_URL": f"jdbc:postgresql://127.0.0.1:{servers.postgresql.port}/shop",
                       "TEST_POSTGRESQL": f"jdbc:postgresql://127.0.0.1:{servers.postgresql.port}/bank",
                       "TEST_MARIADB": f"jdbc:mariadb://127.0.0.1:{servers.mariadb.port}/bank"}
        run_junit(f"{compiled}:{EXAMPLE}/src/main/resources:{EXAMPLE}/src/test/resources:{others}", classes, folder, environment)


def run_steps(build, cache, folder, classes):
    run_suite(build, cache, folder, classes, HERE / "steps")


def start_chain(build, cache, folder, _):
    path = compile_tests(cache, folder, os.getenv("ASSENT_SPRING_BOOT", BOOT), HERE / "chain")
    subprocess.run([SOURCES / "tests/python/environment.sh", build], check=True)  # while pip still has a network
    isolate_network()
    with Servers(build, folder) as servers:
        servers.start_databases()
        servers.start_cluster(1)
        run_chain(servers, ["java", *QUICK_START, "-Xmx384m", "-cp", path], describe(servers))


def run_matrix(build, cache, _, combinations):
    """Each combination runs in its own process, because the suite gives up the network that Maven needs."""
    failed = [combination for combination in combinations or [OLDEST_BOOT]
              for part in (["suite", r"spring\..*Test.*", "PoolTest"], ["steps"], ["fixture"])
              if subprocess.run([sys.executable, __file__, build, cache, *part], check=False,
                                env={**os.environ, "ASSENT_SPRING_BOOT": combination}).returncode != 0]
    assert not failed, f"failed with Spring Boot {', '.join(failed)}"


def run_benchmark(build, cache, folder, arguments):
    path = compile_tests(cache, folder)
    isolate_network()
    with Servers(build, folder, durable=True) as servers:
        servers.start_databases()
        servers.start_cluster(3)
        subprocess.run(["java", "-Xmx1g", "-cp", path, "assent.test.Benchmark", *(arguments or ["20"])],
                       check=True, cwd=folder, env=describe(servers))


def run_block(text, project, environment):
    """Returns the output of a shell script, and ends what it has left running."""
    with tempfile.TemporaryFile("w+") as output:
        shell = subprocess.Popen(["bash", "-ec", text], cwd=project, stdout=output, env=environment, process_group=0)
        try:
            status = shell.wait()
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        output.seek(0)
        printed = output.read()
    assert status == 0, f"{text}failed:\n{printed}"
    return printed


def follow_page(name, servers, project, replacements, environment):
    """Writes each block whose first line names a file, runs the `sh` and `sql` blocks, and compares the `text` blocks."""
    page = read_page(SOURCES / "docs" / name)
    page = re.sub("|".join(replacements), lambda written: replacements[written[0]], page)
    output, compared = "", 0
    for language, text in re.findall(r"^```(\w+)\n(.*?)^```$", page, re.DOTALL | re.MULTILINE):
        if language == "sh":
            output = run_block(text, project, environment)
        elif language == "sql":
            servers.psql(text)
            servers.mariadb.execute(f"use bank; {text}")
        elif language == "text":
            assert text in output, f"the page shows\n{text}but the command printed\n{output}"
            compared += 1
        else:
            file = project / text.split()[1]
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, encoding="utf-8")
    assert compared > 0
    return (servers.psql("select balance from account where id = 'alice'"),
            servers.mariadb.execute("select balance from bank.account where id = 'bob'"))


def run_tutorial(build, cache, folder, _):
    origin, project = folder / "origin", folder / "project"
    shutil.copytree(SOURCES / "client/python", origin / "client/python")
    project.mkdir()
    git = "git -c user.name=test -c user.email=test@localhost -c init.defaultBranch=main"
    subprocess.run(f"{git} init -q && {git} add . && {git} commit -qm library", shell=True, check=True, cwd=origin)
    # pip installs the pinned versions, from the packages that the Python tests keep.
    subprocess.run([SOURCES / "tests/python/environment.sh", build], check=True)
    environment = {**os.environ, "BANK_PASSWORD": PASSWORD, "JAVA_TOOL_OPTIONS": " ".join(QUICK_START),
                   "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": f"{build}/python/wheels", "PIP_COMPILE": "0"}
    install_library(cache)
    with Servers(build, folder) as servers:
        servers.start_databases()
        node = servers.start_development_node()
        replacements = {"/path/to/assent": origin.as_uri(), "127.0.0.1:8080": node.address,
                        ":5432": f":{servers.postgresql.port}", ":3306": f":{servers.mariadb.port}",
                        "9002": str(free_ports(1)[0]), INSTALL: "true"}
        first, second = "modes/xa.md#a-spring-transfer-between-two-databases", "modes/xa.md#a-transfer-across-two-services"
        assert follow_page(first, servers, project, replacements, environment) == ("7500", "12500")
        for resource in "bank-a", "bank-b":  # as the second tutorial requires
            subprocess.run([build / "client/ctl/assentctl", "resource", "test", resource], check=True,
                           env={**os.environ, "ASSENT_ENDPOINTS": node.address})
        assert follow_page(second, servers, project, replacements, environment) == ("5000", "15000")
        (folder / "steps").mkdir()
        # The node and the library are there already.  The quickstart's tests in the other languages run its first block.
        replacements |= {"make programs": "exit", "mvn -q -f ../client/java install": "true", "9003": str(free_ports(1)[0])}
        environment |= {"ASSENT_ENDPOINTS": node.address, "ASSENT_PROPAGATION_KEY": os.urandom(32).hex()}
        follow_page("start/quickstart.md#@Java", servers, folder / "steps", replacements, environment)


def run_brokers(build, cache, folder, arguments):
    """Maven and pip run first, because the brokers get no network."""
    section = "modes/sagas.md#a-saga-over-kafka-and-rabbitmq"
    project, page = folder / "project", read_page(SOURCES / "docs" / section)
    project.mkdir()
    (project / "pom.xml").write_text(re.findall(r"```xml\n(.*?)```", page, re.DOTALL)[0], encoding="utf-8")
    install_library(cache)
    subprocess.run(["mvn", "-B", "-q", "dependency:copy-dependencies"], cwd=project, check=True)
    subprocess.run([SOURCES / "tests/python/environment.sh", build], check=True)
    kafka, rabbit = Kafka(build), RabbitMq()
    isolate_network()
    with Servers(build, folder) as servers, kafka, rabbit:
        servers.start_databases()
        servers.start_cluster(3)
        kafka.create_topic("stock")
        rabbit.create_queue("payments")
        servers.cluster.call("POST", "/resource/events", kafka.resource)
        servers.cluster.call("POST", "/resource/rabbit", rabbit.resource)
        environment = {**os.environ, "BANK_PASSWORD": PASSWORD, "AMQP_URL": rabbit.url,
                       "JAVA_TOOL_OPTIONS": " ".join(QUICK_START), "PATH": f"{build}/python/venv/bin:{os.environ['PATH']}",
                       "PYTHONPATH": f"{SOURCES}/client/python",
                       "SPRING_KAFKA_CONSUMER_PROPERTIES_SESSION_TIMEOUT_MS": "6000"}
        compile_stock = ("javac -proc:none -parameters -cp 'target/dependency/*' -d target/classes src/main/java/stock/Stock.java"
                         " && cp src/main/resources/* target/classes")
        replacements = {":8080": f":{servers.cluster.nodes[0].ports['http']}", ":5432": f":{servers.postgresql.port}",
                        ":9092": f":{kafka.port}", "pip install": "true",
                        "mvn -q compile dependency:copy-dependencies": compile_stock}
        assert follow_page(section, servers, project, replacements, environment)[0] == "40"
        assert servers.psql("select stock from item") == "4"
        run_orders(servers, [kafka, rabbit], project, environment, int(arguments[0]) if arguments else 300)


def main():
    parts = {"tutorial": run_tutorial, "suite": run_suite, "chain": start_chain, "matrix": run_matrix,
             "brokers": run_brokers, "steps": run_steps, "benchmark": run_benchmark, "install": run_install,
             "fixture": run_fixture}
    if len(sys.argv) < 4 or sys.argv[3] not in parts:
        sys.exit(__doc__)
    os.environ["PATH"] += ":/usr/sbin"
    require("javac", "mvn", "git", "mariadbd", "mariadb-install-db", f"{POSTGRESQL}/postgres")
    build, cache = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    use_repository(cache)
    with tempfile.TemporaryDirectory(prefix="assent-java-") as folder:
        parts[sys.argv[3]](build, cache, Path(folder), sys.argv[4:])


if __name__ == "__main__":
    main()
