"""The secret that the services of one transaction share."""

import hmac
import os
import sys
from collections.abc import Sequence

from .harness import harness

KEY_BYTES_MIN = 32

Key = str | bytes | Sequence[str | bytes]


def read_default_key() -> str:
    return os.environ.get("ASSENT_PROPAGATION_KEY") or (harness.key if harness.is_active or harness.cluster else "")


def find_keys(key: Key | None) -> list[bytes]:
    """Like `read_keys()`, but also from Django's settings, and none if the service has no key."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if key is None and settings is not None and settings.configured:
        key = getattr(settings, "ASSENT_PROPAGATION_KEY", None)
    return read_keys(key) if key is not None or read_default_key() else []


def sign_text(key: bytes, text: str) -> str:
    """Unlike `hmac.digest()`, it keeps the interpreter's lock, for which the thread would then have to wait again."""
    return hmac.new(key, text.encode(errors="replace"), "sha256").hexdigest()


def derive_key(key: bytes, name: str, branch: str) -> str:
    return sign_text(key, f"assent-step\n{name}\n{branch}")


def derive_sender_key(key: bytes, xid: str) -> str:
    """The key with which the cluster signs the calls of one message or saga."""
    return sign_text(key, f"assent-sender\n{xid}")


def read_keys(key: Key | None) -> list[bytes]:
    """The first key signs, and all verify."""
    key = read_default_key() if key is None else key
    texts = [
        text.encode() if isinstance(text, str) else text for text in ([key] if isinstance(key, str | bytes) else key)
    ]
    keys = [part.strip() for part in b",".join(texts).split(b",")]
    if any(len(part) < KEY_BYTES_MIN for part in keys):
        raise ValueError(
            f"set ASSENT_PROPAGATION_KEY to a secret of at least {KEY_BYTES_MIN} characters that the services share, "
            "such as the output of: openssl rand -hex 32"
        )
    return keys
