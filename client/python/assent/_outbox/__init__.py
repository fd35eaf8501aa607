"""Messages that commit with a local transaction."""
