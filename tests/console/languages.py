#!/usr/bin/env python3
"""The story of an order whose steps run in Go, Java, Python and TypeScript, in the console and in assentctl.

usage: languages.py BUILD_DIR"""
import contextlib
import re
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "conformance")]
import run as conformance  # noqa: E402
import services  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from operations import use_each_language  # noqa: E402
from stories import read_story  # noqa: E402
from world import World, require_browser  # noqa: E402


def tell_the_story(w: World, shops: services.World) -> None:
    """The first service is the caller, and the step of the last one fails, which is compensated in any case."""
    caller, *called = shops.services
    id = services.draw_id()
    steps = [{"do": name, "id": id} for name in ("book", "hold", "book", "charge")]
    calls = [shop.make_call(step | {"fail": shop is called[-1]}) for shop, step in zip(called, steps[1:], strict=True)]
    assert caller.order(id, steps[0], *calls) == "rolled back" and shops.await_end(id) == "ROLLED_BACK"
    xid = shops.find_xid(id)
    for chinese in use_each_language(w, f"#/transaction/{xid}", "four-languages"):
        w.text(".story", "charge 执行失败" if chinese else "charge failed")
    story = read_story(w)
    assert re.fullmatch("book ran\nhold ran\nbook ran\ncharge failed: .*the step was told to fail.*\n"
                        "charge was undone\nbook was undone\nhold was undone\nbook was undone", "\n".join(story)), story
    for shop, arguments in zip(shops.services, w.read_texts(".arguments pre"), strict=True):
        assert id in arguments and shop.name not in arguments, arguments
    shown = w.cluster.ctl("txn", "show", xid, check=True).stdout
    assert re.findall("Z  ((?:book|hold|charge) .*)", shown) == story, shown
    w.no_complaint()


def main() -> None:
    require_browser()
    build = Path(sys.argv[1]).resolve()
    commands, failures = conformance.build_services(build, conformance.LANGUAGES)
    assert not failures, failures
    isolate_network()
    with Postgres() as pg, contextlib.closing(World(Cluster(build))) as w, contextlib.ExitStack() as running:
        shops = services.World(w.cluster, pg, commands)
        for shop in shops.services:
            running.callback(shop.kill)
            shop.spawn()
        for shop in shops.services:
            shop.await_start()
        tell_the_story(w, shops)
    print("[ok] the story of an order in four languages")


if __name__ == "__main__":
    main()
