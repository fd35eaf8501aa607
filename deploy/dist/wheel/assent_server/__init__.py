"""The programs of assent, which this package contains."""
import os
import sys
from pathlib import Path
from typing import NoReturn

__all__ = ["find_assentctl", "find_assentd"]


def find_assentd() -> str:
    """Return the path of the server."""
    return str(Path(__file__).resolve().parent / "bin/assentd")


def find_assentctl() -> str:
    """Return the path of the command-line client."""
    return str(Path(__file__).resolve().parent / "bin/assentctl")


def run_assentd() -> NoReturn:
    os.execv(find_assentd(), ["assentd", *sys.argv[1:]])


def run_assentctl() -> NoReturn:
    os.execv(find_assentctl(), ["assentctl", *sys.argv[1:]])
