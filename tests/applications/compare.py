#!/usr/bin/env python3
"""Runs the tests of somebody else's application without the library and with it, and compares them test by test.

Exit status 1: a result differs, the library has logged a warning, or the comparison would prove nothing."""
import argparse
import contextlib
import hashlib
import json
import os
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parent.parent
sys.path += [str(HERE.parent / "lib"), str(HERE.parent / "java")]
import java  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import free_ports  # noqa: E402

POM = "http://maven.apache.org/POM/4.0.0"
# The outcomes of each test.  Several tests may have the same name.
Results = dict[str, list[str]]


class Pytest:
    """The plugin in this folder adds the library."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options

    def download(self, with_library: bool) -> None:
        """The command's virtual environment already has the dependencies."""

    def run(self, folder: Path, environment: dict[str, str], with_library: bool) -> list[Path]:
        if with_library:
            paths = [str(SOURCES / "client/python"), str(HERE), *filter(None, [os.getenv("PYTHONPATH")])]
            environment |= {"PYTHONPATH": os.pathsep.join(paths), "PYTEST_PLUGINS": "assent.testing,assent_guest",
                            "GUEST_LOG": str(folder / "warnings.log"), "GUEST_APP": self.options.app,
                            "GUEST_ENGINE": self.options.engine}
        run_command(self.options, [f"--junitxml={folder}/results.xml"], environment, folder / "output.log")
        return list(folder.glob("results.xml"))


class Maven:
    """A copy of the project's POM adds the starter."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.options, self.cache = options, options.cache / "java"
        self.cache.mkdir(exist_ok=True)
        os.environ["MAVEN_OPTS"] = f"{os.getenv('MAVEN_OPTS', '')} -Dmaven.repo.local={self.cache}/repository"
        os.environ["JAVA_TOOL_OPTIONS"] = " ".join(java.QUICK_START)

    @contextlib.contextmanager
    def write_pom(self, with_library: bool) -> Iterator[str]:
        ElementTree.register_namespace("", POM)
        pom = ElementTree.parse(self.options.checkout / "pom.xml")
        if with_library:
            version = ElementTree.parse(java.LIBRARY / "pom.xml").findtext("{*}version")
            if (dependencies := pom.find("{*}dependencies")) is None:
                sys.exit("pom.xml has no dependencies: name the folder of the application's module")
            dependencies.append(ElementTree.fromstring(
                f"<dependency><groupId>assent</groupId><artifactId>assent-spring-boot-starter</artifactId>"
                f"<version>{version}</version></dependency>"))
        with tempfile.NamedTemporaryFile(dir=self.options.checkout, prefix="pom-", suffix=".xml") as copy:
            pom.write(copy.name, encoding="utf-8")
            yield copy.name

    def download(self, with_library: bool) -> None:
        """With skipTests, Surefire would not download its provider.  So this selects a tag that no test has."""
        if with_library:
            java.install_library(self.cache)
        log = self.options.cache / "applications/download.log"
        with self.write_pom(with_library) as pom:
            if run_command(self.options, ["-B", "-f", pom, "-Dgroups=no-such-tag"], {}, log) != 0:
                sys.exit(f"the application cannot be built: see {log}")

    def run(self, folder: Path, environment: dict[str, str], with_library: bool) -> list[Path]:
        reports, arguments = "target/**/TEST-*.xml", ["-B", "-o", "-Dmaven.test.failure.ignore"]
        for report in self.options.checkout.glob(reports):
            report.unlink()
        if with_library:
            # The handler creates its file when the library gets its first logger.
            (folder / "logging.properties").write_text(
                "handlers=java.util.logging.ConsoleHandler\nassent.handlers=java.util.logging.FileHandler\n"
                + "".join(f"java.util.logging.FileHandler.{setting}\n" for setting in (
                    f"pattern={folder}/warnings%u.log", "append=true", "level=WARNING",
                    "formatter=java.util.logging.SimpleFormatter")))
            logging = f"-Djava.util.logging.config.file={folder}/logging.properties"
            arguments.append(logging)  # or a POM that sets the property would win
            environment |= {"ASSENT_NODES": environment["ASSENT_ENDPOINTS"], "LOGGING_LEVEL_ASSENT": "warn",
                            "ASSENT_STEPS_URL": environment["GUEST_URL"],
                            "JAVA_TOOL_OPTIONS": f"{os.environ['JAVA_TOOL_OPTIONS']} {logging}"}
        with self.write_pom(with_library) as pom:
            run_command(self.options, [*arguments, "-f", pom], environment, folder / "output.log")
        return [Path(shutil.copy(report, folder)) for report in self.options.checkout.glob(reports)]


def run_command(options: argparse.Namespace, arguments: list[str], environment: dict[str, str], log: Path) -> int:
    with open(log, "w", encoding="utf-8") as output:
        return subprocess.run(["bash", "-c", f"{options.command} {shlex.join(arguments)}"], cwd=options.checkout, check=False,
                              env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode


def read_results(reports: list[Path]) -> Results:
    results: Results = {}
    for report in sorted(reports):
        for case in ElementTree.parse(report).iter("testcase"):
            outcome = "+".join(child.tag for child in case if child.tag in ("failure", "error", "skipped")) or "passed"
            results.setdefault(f"{case.get('classname')}.{case.get('name')}", []).append(outcome)
    return results


def record_run(project: Pytest | Maven, folder: Path, with_library: bool) -> None:
    """Each run has a new PostgreSQL server.  The one with the library also has a node."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with contextlib.ExitStack() as servers:
        database = servers.enter_context(Postgres(user="postgres"))
        environment = {"PGHOST": "127.0.0.1", "PGPORT": str(database.port), "PGUSER": database.user}
        if with_library:
            environment |= {"ASSENT_ENDPOINTS": servers.enter_context(Cluster(project.options.build)).nodes[0].address,
                            "ASSENT_PROPAGATION_KEY": secrets.token_hex(32), "GUEST_URL": f"http://127.0.0.1:{free_ports(1)[0]}"}
        results = read_results(project.run(folder, environment, with_library))
    outcomes = [outcome for each in results.values() for outcome in each]
    counts = ", ".join(f"{outcomes.count(outcome)} {outcome}" for outcome in sorted(set(outcomes)))
    print(f"{folder.name} the library: {counts or 'no results'}; see {folder}/output.log", flush=True)
    if not with_library and "passed" not in outcomes:
        sys.exit("no test passes without the library")
    (folder / "results.json").write_text(json.dumps(results), encoding="utf-8")


def list_findings(home: Path) -> list[str]:
    before, after = (json.loads((home / run / "results.json").read_text(encoding="utf-8")) for run in ("without", "with"))
    findings = [f"{name}: {', '.join(before.get(name, ['absent']))} without the library, "
                f"{', '.join(after.get(name, ['absent']))} with it"
                for name in sorted(before | after) if before.get(name) != after.get(name)]
    if not (logs := list(home.glob("with/warnings*.log"))):
        findings.append("the tests have not loaded the library")
    return findings + [f"the library has logged:\n{text}" for log in logs if (text := log.read_text(encoding="utf-8"))]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="holds node/assentd")
    parser.add_argument("cache", type=Path, help="keeps the results in applications/, and a Maven repository in java/")
    parser.add_argument("checkout", help="the application; with a pom.xml, it is a Maven project")
    parser.add_argument("command", help="a shell command that ends with a call of pytest or mvn, to which options are appended")
    parser.add_argument("--app", default="", metavar="MODULE:NAME", help="the FastAPI application that gets the middleware")
    parser.add_argument("--engine", default="", metavar="MODULE:NAME", help="the SQLAlchemy engine of the step")
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--record", action="store_true", help="only record the results without the library")
    only.add_argument("--reuse", action="store_true", help="compare with those recorded for this checkout and command")
    options = parser.parse_args()
    if not os.path.isdir(options.checkout) or not options.command:
        parser.error("name the folder of a checkout, and the command that runs its tests")
    options.checkout, options.cache = Path(options.checkout).resolve(), options.cache.resolve()
    return options


def main() -> None:
    options = parse_options()
    digest = hashlib.sha256(f"{options.checkout}\n{options.command}".encode()).hexdigest()[:8]
    home = options.cache / f"applications/{options.checkout.name}-{digest}"
    if options.reuse and not (home / "without/results.json").exists():
        sys.exit("no results are recorded for this checkout and command: run without --reuse")
    home.mkdir(parents=True, exist_ok=True)
    project = Maven(options) if (options.checkout / "pom.xml").exists() else Pytest(options)
    runs = [False] if options.record else [True] if options.reuse else [False, True]
    for with_library in runs:
        project.download(with_library)
    isolate_network()
    for with_library in runs:
        record_run(project, home / ("with" if with_library else "without"), with_library)
    if not options.record:
        if findings := list_findings(home):
            sys.exit("\n".join(findings))
        print("Every test has the same result, and the library has logged no warning.")


if __name__ == "__main__":
    main()
