"""What tests share that start programs on this machine."""
import os
import shutil
import socket
import sys
import time

PATIENCE_S = int(os.environ.get("ASSENT_PATIENCE_S", "120"))  # the deadline of every wait; only a failing test reaches it
START_PATIENCE_S = 5 * PATIENCE_S  # for a JVM, whose start takes seconds of a processor that it shares with dozens of threads


# Where free_port.h takes its ports, in the same way.
PORTS_FIRST, PORTS_REGION, PORTS_REGIONS = 10000, 100, 200
RELEASED_PORT = 28921  # the members and the participant of stored clusters have this port and those near it


class Regions:
    """Ports that no other test takes until this program ends."""

    def __init__(self):
        self.held, self.tried, self.next, self.end = [], 0, 0, 0

    def another(self):
        while self.tried < PORTS_REGIONS:
            region = (os.getpid() + self.tried) % PORTS_REGIONS
            self.tried += 1
            if region == (RELEASED_PORT - PORTS_FIRST) // PORTS_REGION:
                continue
            name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            try:
                name.bind(f"\0assent-test-ports-{region}")
            except OSError:
                name.close()
                continue
            self.held.append(name)
            self.next = PORTS_FIRST + region * PORTS_REGION
            self.end = self.next + PORTS_REGION
            return
        raise OSError("all ports for tests are taken")


REGIONS = Regions()


def is_free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            s.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def free_ports(n):
    """So many ports in a row, at most 100, where nobody listens; free_port.h says why they stay free."""
    while True:
        if REGIONS.next + n > REGIONS.end:
            REGIONS.another()
        ports = list(range(REGIONS.next, REGIONS.next + n))
        busy = [port for port in ports if not is_free(port)]
        REGIONS.next = busy[-1] + 1 if busy else ports[-1] + 1
        if not busy:
            return ports


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def until(condition, what, patience_s=PATIENCE_S, tolerate=()):
    """Returns the first true value of `condition`.  An exception of a type in `tolerate` counts as false.

    The pauses grow, because on a busy machine frequent checks take the processor from what they wait for."""
    start, last = time.monotonic(), ""
    while True:
        try:
            if found := condition():
                return found
        except tolerate as error:
            last = f" ({error})"
        if (waited := time.monotonic() - start) > patience_s:
            raise TimeoutError(f"not within {patience_s} s: {what}{last}")
        time.sleep(min(0.05 + waited / 5, 0.25))


def skip(why):
    print(f"SKIPPED: {why}")
    sys.exit(77)


def require(*programs):
    for program in programs:
        if shutil.which(program) is None:
            skip(f"{program} is not installed")
