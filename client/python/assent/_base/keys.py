"""The secret that the services of one transaction share."""

import os
from collections.abc import Sequence

KEY_BYTES_MIN = 32

Key = str | bytes | Sequence[str | bytes]


def read_keys(key: Key | None) -> list[bytes]:
    """The first key signs, and all verify."""
    key = os.environ.get("ASSENT_PROPAGATION_KEY", "") if key is None else key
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
