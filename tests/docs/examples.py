#!/usr/bin/env python3
"""The pages show the example projects as their tests run them.

    examples.py SOURCES

Exit: 0, or 1 and the files of which a page has no true excerpt."""
import re
import sys
from pathlib import Path

BLOCK = re.compile(r"^```\w+\n(.*?)^```$", re.DOTALL | re.MULTILINE)
JAVA, DJANGO = "tests/projects/java/src/", "tests/projects/python/django_shop/"
SHOWN = {
    "docs/build/processes.md": [
        *(f"{JAVA}main/java/shop/{name}.java" for name in ("Fulfilment", "Suppliers", "Customers", "Shop")),
        *(f"{DJANGO}{name}.py" for name in ("settings", "shop/models", "shop/orders", "shop/views")),
        "tests/projects/go/shop.go", "tests/projects/typescript/shop.ts",
        "tests/java/fixture/src/assent/fixture/Subscription.java",
    ],
    "docs/build/testing.md": [
        f"{JAVA}test/java/shop/ShopTest.java", f"{DJANGO}shop/tests.py", "tests/projects/go/shop_test.go",
        "tests/projects/typescript/shop.test.ts",
    ],
}


def squeeze(code: str) -> str:
    """An excerpt may have another indentation, and may close its class early."""
    return " ".join(code.split()).removesuffix("}")


def main(sources: str) -> None:
    faults = []
    for page, files in SHOWN.items():
        blocks = [squeeze(block) for block in BLOCK.findall(Path(sources, page).read_text(encoding="utf-8"))]
        for file in files:
            code = squeeze(Path(sources, file).read_text(encoding="utf-8"))
            if not any(block in code for block in blocks):
                faults.append(f"no block of {page} is a part of {file}")
    sys.exit("\n".join(faults) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
