"""A network namespace with nothing but loopback, for tests that start programs which might contact other hosts."""
import ctypes
import fcntl
import os
import socket
import struct
import sys
from pathlib import Path

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
CLONE_NEWNS, MS_BIND, MS_REC, MS_PRIVATE = 0x20000, 0x1000, 0x4000, 0x40000


def isolate_network():
    """Move this process and its future children into a new namespace, or end the test as skipped.

    Call it before any thread is started.  A user other than root also gets a user namespace and keeps the same ids in it."""
    uid, gid = os.geteuid(), os.getegid()
    try:
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if uid else 0)) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        if uid:
            Path("/proc/self/setgroups").write_text("deny")
            Path("/proc/self/uid_map").write_text(f"{uid} {uid} 1")
            Path("/proc/self/gid_map").write_text(f"{gid} {gid} 1")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            fcntl.ioctl(s, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    except OSError as error:
        print(f"SKIPPED: needs root or user namespaces, to create a network namespace ({error.strerror})")
        sys.exit(77)


def replace_resolv_conf(path):
    """Show this file as /etc/resolv.conf to this process and its future children.

    Call it right after isolate_network()."""
    libc = ctypes.CDLL(None, use_errno=True)
    if (libc.unshare(CLONE_NEWNS) != 0 or libc.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None) != 0
            or libc.mount(bytes(path), b"/etc/resolv.conf", None, ctypes.c_ulong(MS_BIND), None) != 0):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
