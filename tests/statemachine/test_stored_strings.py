"""stored_strings.py notices each kind of change in a copy of the sources, and --add hides no loss."""
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class StoredStrings(unittest.TestCase):
    def setUp(self):
        self.copy = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.copy)
        for folder in "statemachine", "common", "include":
            shutil.copytree(ROOT / folder, self.copy / folder)
        (self.copy / "tests/golden").mkdir(parents=True)
        (self.copy / "tests/golden/stored_strings.txt").touch()
        self.check(0, "--add")

    def check(self, status, *flags):
        done = subprocess.run([sys.executable, ROOT / "tests/statemachine/stored_strings.py", *flags, self.copy],
                              stdout=subprocess.PIPE, text=True, check=False)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def edit(self, name, old, new):
        text = (self.copy / name).read_text(encoding="utf-8")
        self.assertIn(old, text)
        (self.copy / name).write_text(text.replace(old, new, 1), encoding="utf-8")

    def test_rewording_fails_even_with_add(self):
        changes = [("statemachine/archive/cursor.c", "no archive is configured"),  # another file has it too
                   ("statemachine/statemachine.h", "not prepared: "),  # a macro
                   ("statemachine/shared/txn_status.c", "ROLLING_BACK"),  # a table
                   ("common/codec/parameters.c", "the name is declared twice"),
                   ("common/clock.c", "CONCURRENT")]
        for name, string in changes:
            self.edit(name, f'"{string}"', f'"{string}!"')
        output = self.check(1, "--add")
        for _, string in changes:
            self.assertIn(f'reworded or removed: "{string}"', output)
        self.assertIn("feature level", output)

    def test_a_new_string_is_pinned_by_add(self):
        self.edit("statemachine/archive/cursor.c", '"no archive is configured"',
                  'a->level >= 99 ? "a new wording" : "no archive " /* "a comment" */\n "is configured"')
        output = self.check(1)
        self.assertIn('not pinned: "a new wording"', output)
        self.assertNotIn("reworded", output)
        self.check(0, "--add")


if __name__ == "__main__":
    unittest.main()
