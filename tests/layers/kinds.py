"""Shared code reaches a kind of transaction only through its row of the table, and no column is empty."""
import re
from pathlib import Path

FOLDER = "statemachine/transactions/"
QUESTIONS = FOLDER + "kind.h"
# These map a command, or the mode that a business type names, to the kind that carries it out.
TABLES = ("statemachine/dispatch/", FOLDER + "business/")
# These store the kind in the head, and derive it from there.
ENCODINGS = (FOLDER + "txn_head.c", QUESTIONS)
COMMENT = re.compile(r"/\*.*?\*/", re.S)
MODE_TEST = re.compile(r"(?:[=!<>]=|[<>]|case) TXN_MODE_(?!NR)\w+|TXN_MODE_\w+ [=!]=|TXN_KIND_(?!NR)\w+"
                       r"|(?:\.|->)(?:two_phase|saga|message|workflow|process)\.\w+")


def read_code(source_dir, source):
    return COMMENT.sub("", Path(source_dir, source).read_text(encoding="utf-8"))


def list_columns(questions):
    """The members of each structure in kind.h."""
    return {name: {pointer or plain for pointer, plain in re.findall(r"\(\*(\w+)\)\([^;]*;|(\w+);", body)}
            for name, body in re.findall(r"(?ms)^struct (txn_\w+) \{(.*?)^\};", questions)}


def find_empty_columns(columns, source, code):
    for structure, name, body in re.findall(r"(?ms)^const struct (txn_\w+) (\w+) = \{(.*?)\};", code):
        given = {member for member, value in re.findall(r"\.(\w+) = (\w+)", body) if value not in ("NULL", "nullptr")}
        yield from (f"{source}: {name} lacks {member}" for member in sorted(columns[structure] - given))


def find_faults(source_dir, sources, uses):
    """`uses` has a file, what it uses, and the files that provide that."""
    questions = read_code(source_dir, QUESTIONS)
    folders = tuple(f"{FOLDER}{name.lower()}/" for name in re.findall(r"(?m)^    TXN_KIND_(\w+),", questions))
    columns = list_columns(questions)
    faults = [f"{folder} has no kind.c" for folder in folders if folder + "kind.c" not in sources]
    faults += [f"{user} passes over the table of kinds to {providers[0]} ({what})" for user, what, providers in uses
               if providers[0].startswith(folders) and user.startswith("statemachine/") and not user.startswith(folders + TABLES)]
    for source in sources:
        if not source.startswith("statemachine/"):
            continue
        code = read_code(source_dir, source)
        faults += find_empty_columns(columns, source, code)
        if not source.startswith(folders + TABLES + ENCODINGS):
            faults += [f"{source} tests a kind by itself: {test}" for test in MODE_TEST.findall(code)]
    return faults
