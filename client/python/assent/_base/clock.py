"""The clock of the library's timeouts, which goes on while a test freezes or moves that of the application."""

import functools
import time

# freezegun replaces `time.monotonic`, and each attribute of a module that is that function.
monotonic = functools.partial(time.monotonic)
