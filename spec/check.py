#!/usr/bin/env python3
"""Checks a model with Spin: check.py MODEL [FAILURE] [NAME=VALUE...].

With FAILURE, which is a part of an assertion's text, the check passes only if Spin finds that violation, and prints its trail."""
import os
import re
import shutil
import subprocess
import sys
import tempfile


def run_program(*words: str, folder: str) -> str:
    return subprocess.run(words, cwd=folder, check=True, text=True, stdout=subprocess.PIPE).stdout


def check_model(model: str, failure: str | None, definitions: list[str]) -> bool:
    with tempfile.TemporaryDirectory() as folder:
        name = os.path.basename(shutil.copy(model, folder))  # Spin writes the trail beside the model
        run_program("spin", *definitions, "-a", name, folder=folder)
        run_program("cc", "-O1", "-w", "-DSAFETY", "-DCOLLAPSE", "-o", "pan", "pan.c", folder=folder)
        report = run_program("./pan", "-m10000", "-w23", folder=folder)
        print(report.partition("unreached in")[0])
        if os.path.exists(f"{folder}/{name}.trail"):
            print(run_program("spin", *definitions, "-t", name, folder=folder))
    if failure is not None:
        return re.search(f"assertion violated.*{re.escape(failure)}", report) is not None
    return "errors: 0" in report and not re.search("Search not completed|depth too small", report)


if __name__ == "__main__":
    model, *words = sys.argv[1:]
    failure = next((word for word in words if not re.match(r"\w+=\w+$", word)), None)
    sys.exit(0 if check_model(model, failure, [f"-D{word}" for word in words if word != failure]) else 1)
