"""Runs situations.  Those with different services run at the same time, because most of their time is spent waiting."""
import concurrent.futures
import sys
import time
import traceback

from services import draw_id

CONCURRENCY = 6


def read_log(service, offset=0):
    return f"--- {service.name}\n{service.log.read_bytes()[offset:][-4000:].decode(errors='replace')}\n"


def describe_run(situation, services):
    kind = services[0].world.server.resource["kind"]
    return f"{kind}, {' -> '.join(service.label for service in services)}: {situation.__name__.replace('_', ' ')}"


def run_situation(world, situation, services):
    """Returns whether it has passed."""
    name, start = describe_run(situation, services), time.monotonic()
    offsets = {service: service.log.stat().st_size for service in services}
    try:
        if situation.is_exclusive:
            world.restart_servers()
        for service in world.services if situation.is_exclusive else services:
            service.revive()
            service.await_announcement()
        situation(*services, draw_id())
    except Exception:
        print(f"FAILED {name}\n{traceback.format_exc()}{''.join(read_log(*item) for item in offsets.items())}", flush=True)
        if situation.is_exclusive:
            world.restart_servers()
        return False
    print(f"ok     {name} ({time.monotonic() - start:.1f} s)\n", end="", flush=True)
    return True


def run_concurrently(world, runs):
    """Each run starts when its services are free.  Returns the names of those that have failed."""
    waiting, running, failures = list(runs), {}, []

    def list_needs(run):
        return set(world.services if run[0].is_exclusive else run[1])

    with concurrent.futures.ThreadPoolExecutor(CONCURRENCY) as pool:
        while waiting or running:
            for run in list(waiting):
                if len(running) < CONCURRENCY and not any(list_needs(run) & list_needs(other) for other in running.values()):
                    waiting.remove(run)
                    running[pool.submit(run_situation, world, *run)] = run
            for future in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                run = running.pop(future)
                failures += [] if future.result() else [describe_run(*run)]
    return failures


def start_service(service):
    """Returns whether it runs."""
    try:
        service.spawn()
        service.await_start()
        service.await_announcement()
    except (AssertionError, TimeoutError) as error:
        print(f"FAILED {service.label}: {error}\n{read_log(service)}", flush=True)
        service.kill()
        return False
    return True


def run_suite(world, runs):
    """Starts and ends the services.  Returns the names of the failures."""
    try:
        with concurrent.futures.ThreadPoolExecutor(CONCURRENCY) as pool:
            broken = [one for one, runs_now in zip(world.services, pool.map(start_service, world.services)) if not runs_now]
        world.services = [service for service in world.services if service not in broken]
        runs = [(situation, services) for situation, services in runs
                if situation.applies_to(*services) and set(services) <= set(world.services)]
        failures = run_concurrently(world, runs)
    finally:
        for service in world.services:
            service.kill()
    print(f"{len(runs) - len(failures)} passed, {len(failures)} failed", flush=True)
    return [f"{service.label} does not start" for service in broken] + (failures if runs else ["no situation has run"])


def exit_with(failures):
    sys.exit("\n".join(f"FAILED {name}" for name in failures) or None)
