#!/usr/bin/env python3
"""Which files CI lints, in a scratch repository; and that run.sh fails for a new file but not for an old one."""
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")} | {
    "GIT_CONFIG_GLOBAL": os.devnull, "LC_ALL": "C.UTF-8"}


class NewFiles(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.git("init")
        for name in ("kept.c", "moved.c", "removed.c"):
            self.write(name, name)
        self.base = self.commit()

    def run_here(self, *command, folder=""):
        return subprocess.run(command, cwd=self.top / folder, env=ENVIRONMENT, capture_output=True, text=True, check=False)

    def git(self, *arguments):
        done = self.run_here("git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def write(self, name, word):
        (self.top / name).write_text("".join(f"{word} {i}\n" for i in range(20)))

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message", "change")
        return self.git("rev-parse", "HEAD")

    def new_files(self):
        done = self.run_here(HERE / "new_files.py", self.base)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.splitlines()

    def test_added_files_are_new_whether_committed_or_not(self):
        self.write("kept.c", "rewritten")
        self.write("新 file.c", "committed")
        self.commit()
        self.write("untracked.c", "untracked")
        self.assertEqual(self.new_files(), ["untracked.c", "新 file.c"])

    def test_a_file_stays_old_when_it_is_moved_rewritten_and_moved_again(self):
        self.git("mv", "moved.c", "second.c")
        self.commit()
        self.write("second.c", "nothing is left of the first text")
        self.commit()
        self.git("mv", "second.c", "third.c")
        self.assertEqual(self.new_files(), [])

    def test_a_new_file_stays_new_when_it_takes_the_name_of_an_old_one(self):
        self.git("rm", "removed.c")
        self.write("added.c", "something else entirely")
        self.commit()
        self.git("mv", "added.c", "removed.c")
        self.commit()
        self.assertEqual(self.new_files(), ["removed.c"])

    def test_a_shallow_clone_is_refused_with_the_remedy(self):
        self.write("added.c", "added")
        self.commit()
        self.git("clone", "--depth", "1", f"file://{self.top}", "shallow")
        done = self.run_here(HERE / "new_files.py", self.base, folder="shallow")
        self.assertEqual(done.returncode, 1)
        self.assertIn("git fetch --unshallow", done.stderr)

    def test_lint_counts_characters_and_reads_new_files_only(self):
        shutil.copytree(HERE, self.top / "tests/lint")
        (self.top / "old.md").write_text("x" * 101)
        lint = ("env", f"LINT_BASE={self.commit()}", "tests/lint/run.sh", "--new", "build")
        self.assertEqual(self.run_here(*lint).returncode, 0)
        (self.top / "new.md").write_text("字" * 100 + "\n" + "字" * 101)
        done = self.run_here(*lint)
        self.assertEqual(done.returncode, 1)
        self.assertEqual([line for line in done.stdout.splitlines() if ".md" in line], ["new.md:2: 101 columns, at most 100"])


if __name__ == "__main__":
    unittest.main()
