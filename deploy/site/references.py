"""Generates the references of the libraries from their doc comments.  Nothing is written into the checkout."""
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parents[1]
GO_DECLARATION = re.compile(r"(?:func (?:\(\w+ \*?(\w+)[^)]*\) )?|type )(\w+)|const |var ")


def run(*command: str | Path, cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    return subprocess.run(command, cwd=cwd, env=os.environ | (env or {}), check=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True).stdout


def install_python_tools(venv: Path, requirements: Path) -> Path:
    """Returns the folder of their commands."""
    stamp, wanted = venv / "installed", sys.version + requirements.read_text(encoding="utf-8")
    if not stamp.exists() or stamp.read_text(encoding="utf-8") != wanted:
        run(sys.executable, "-m", "venv", "--clear", venv)
        run(venv / "bin/pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "--only-binary", ":all:",
            "--requirement", requirements)
        stamp.write_text(wanted, encoding="utf-8")
    return venv / "bin"


def install_node_tools(project: Path, folder: Path) -> Path:
    """Installs the locked dependencies of the project into the folder, and returns its node_modules."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in "package.json", "package-lock.json":
        shutil.copyfile(project / name, folder / name)
    run("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", cwd=folder)
    return folder / "node_modules"


def copy_library(language: str, work: Path) -> Path:
    shutil.rmtree(work / language, ignore_errors=True)
    return shutil.copytree(SOURCES / "client" / language, work / language,
                           ignore=shutil.ignore_patterns("target", "node_modules", "dist"))


def create_javadoc(work: Path, out: Path) -> None:
    project = copy_library("java", work)
    run("mvn", "--batch-mode", "--quiet", "compile", "javadoc:aggregate-no-fork", cwd=project)
    shutil.copytree(project / "target/reports/apidocs", out)


def create_pdoc(work: Path, out: Path) -> None:
    tools = install_python_tools(work / "pdoc", HERE / "requirements-pdoc.txt")
    library = SOURCES / "client/python"
    modules = sorted(f"assent.{file.stem}" for file in library.glob("assent/[a-z]*.py"))
    run(tools / "python", HERE / "run_pdoc.py", "--no-show-source", "--output-directory", out, "assent", *modules, cwd=work,
        env={"PYTHONPATH": str(library), "PYTHONDONTWRITEBYTECODE": "1"})


def create_typedoc(work: Path, modules: Path, out: Path) -> None:
    project = copy_library("typescript", work)
    install_node_tools(SOURCES / "client/typescript", project)
    exports = json.loads((project / "package.json").read_text(encoding="utf-8"))["exports"]
    run(modules / ".bin/typedoc", "--out", out, "--readme", "none", "--disableSources", "--excludeInternal", "--includeVersion",
        *(f"src/{Path(file).stem}.ts" for file in exports.values()), cwd=project)


def format_go_comment(lines: list[str]) -> str:
    """Paragraphs and lists are text, in which nothing is markup.  Anything else that is indented is code."""
    blocks = []
    for block in re.split(r"\n{2,}", "\n".join(lines).strip("\n")):
        if block.startswith(("    ", "\t")):
            blocks.append(block)
        else:
            text = re.sub(r"[\\`*_\[\]]", r"\\\g<0>", block).replace("&", "&amp;").replace("<", "&lt;")
            blocks.append(re.sub(r"(?m)^ +", "", text))
    return "\n\n".join(blocks)


def format_go_package(text: str) -> Iterator[str]:
    """The output of `go doc -all`, with a heading for each name, so that the search finds it."""
    introduction, *sections = re.split(r"(?m)^(CONSTANTS|VARIABLES|FUNCTIONS|TYPES)\n", text)
    clause, *comment = introduction.splitlines()
    yield f"# Go: package {clause.split()[1]}\n\n```go\n{clause.partition('// ')[2]}\n```\n\n{format_go_comment(comment)}"
    for title, section in zip(sections[::2], sections[1::2], strict=True):
        yield f"## {title.capitalize()}"
        for entry in filter(str.strip, re.split(r"(?m)^(?=(?:func|type|const|var) )", section)):
            if (name := GO_DECLARATION.match(entry)) and name[2]:
                yield f"#### {name[1]}.{name[2]}" if name[1] else f"### {name[2]}"
            code, _, comment_text = entry.partition("\n    ")  # a declaration is indented with tabs, its comment with spaces
            yield f"```go\n{code.strip()}\n```"
            yield format_go_comment([line.removeprefix("    ") for line in comment_text.splitlines()])


def create_go_doc(out: Path) -> None:
    library = SOURCES / "client/go"
    adapters = sorted(folder for folder in library.glob("assent*") if folder.is_dir())
    out.mkdir()
    for folder in library, *adapters:
        parts = list(format_go_package(run("go", "doc", "-all", ".", cwd=folder)))
        if folder == library:
            parts.insert(1, "Further packages: " + ", ".join(f"[{one.name}]({one.name}.md)" for one in adapters) + ".")
        (out / ("index.md" if folder == library else f"{folder.name}.md")).write_text("\n\n".join(parts), encoding="utf-8")


def create_references(work: Path, modules: Path, out: Path) -> None:
    """Replaces the folder `out`.  `modules` has TypeDoc."""
    shutil.rmtree(out)
    out.mkdir()
    create_go_doc(out / "go")
    create_pdoc(work, out / "python")
    create_typedoc(work, modules, out / "typescript")
    create_javadoc(work, out / "java")
