#!/usr/bin/env python3
"""The pages of the site build, and a broken link or anchor fails that build.

    site_pages.py SOURCES BUILD"""
import re
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCES, WORK = Path(sys.argv[1]).resolve(), Path(sys.argv[2], "site").resolve()
sys.dont_write_bytecode = True
sys.path.append(str(SOURCES / "deploy/site"))
from staging import Pages, indent_lists  # noqa: E402


def check_pages() -> None:
    subprocess.run([sys.executable, "-B", SOURCES / "deploy/site/build.py", "--pages", WORK], check=True)
    for page in (WORK / "html").rglob("*.html"):
        html = page.read_text(encoding="utf-8")
        assert not re.search(r"(?m)(<p>|^)(///|```)", re.sub(r"(?s)<pre.*?</pre>", "", html)), f"{page} shows its markup"
        assert not re.search(r'<(script|link|img)[^>]* (src|href)="(https?:)?//', html), f"{page} loads from another host"
    steps = (WORK / "html/build/steps.html").read_text(encoding="utf-8")
    assert re.findall(r'<label for="__tabbed[^>]*>(\w+)<', steps)[:4] == ["Java", "Python", "Go", "TypeScript"]
    assert "assent_open" in (WORK / "html/source/include/assent/client.h.html").read_text(encoding="utf-8")


def check_broken_links(folder: Path) -> None:
    (folder / "docs").mkdir()
    (folder / "docs/README.md").write_text("# Index\n\n[file](absent.md), [anchor](../OTHER.md#absent), `[code](none.md)`\n")
    (folder / "OTHER.md").write_text("# Other\n")
    assert Pages(folder, folder / "pages").copy_all() == ["docs/README.md:3: links to absent.md, which does not exist"]

    (folder / "pages/absent.md").write_text("# No longer absent\n")
    config = (SOURCES / "deploy/site/zensical.toml").read_text(encoding="utf-8")
    (folder / "zensical.toml").write_text(re.sub(r"(?ms)^nav = .*?^]", "", config), encoding="utf-8")
    done = subprocess.run([WORK / "zensical/bin/zensical", "build", "--strict"], cwd=folder, capture_output=True, text=True,
                          check=False)
    assert done.returncode != 0 and "anchor" in done.stdout + done.stderr, done


def check_lists() -> None:
    written = ["Text:", "1. a", "   - b", "     c", "", "   ```", "   - d", "   ```", "2. e"]
    assert list(indent_lists(written)) == [
        "Text:", "", "1. a", "    - b", "        c", "", "    ```", "    - d", "    ```", "", "2. e"]
    assert list(indent_lists(["It has the state", "4. Go on."])) == ["It has the state", "4. Go on."]


if __name__ == "__main__":
    check_lists()
    check_pages()
    with tempfile.TemporaryDirectory() as temporary:
        check_broken_links(Path(temporary))
