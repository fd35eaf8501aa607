"""A network namespace with nothing but loopback, for tests that start programs which might contact other hosts."""
import contextlib
import ctypes
import fcntl
import os
import socket
import struct
import sys
from pathlib import Path

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
CLONE_NEWNS, MS_REMOUNT, MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 0x20000, 0x20, 0x1000, 0x4000, 0x40000, 2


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


def call_libc(function, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def isolate_mounts():
    """Hide the future mounts of this process and its children from all others.  Call it right after isolate_network()."""
    call_libc("unshare", CLONE_NEWNS)
    call_libc("mount", None, b"/", None, ctypes.c_ulong(MS_REC | MS_PRIVATE), None)


@contextlib.contextmanager
def mount_tmpfs(path, size):
    """Yields a function that changes its size.  Call isolate_mounts() first."""
    def mount(size, flags=MS_REMOUNT):
        call_libc("mount", b"tmpfs", bytes(path), b"tmpfs", ctypes.c_ulong(flags), f"size={size},mode=700".encode())

    mount(size, 0)
    try:
        yield mount
    finally:
        call_libc("umount2", bytes(path), MNT_DETACH)


def replace_resolv_conf(path):
    """Show this file as /etc/resolv.conf to this process and its future children.

    Call it right after isolate_network()."""
    isolate_mounts()
    call_libc("mount", bytes(path), b"/etc/resolv.conf", None, ctypes.c_ulong(MS_BIND), None)
