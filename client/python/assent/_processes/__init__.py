"""Processes: functions that run transactions over days (docs/reference/processes.md)."""
