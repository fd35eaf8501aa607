"""Processes: functions that run transactions over days (docs/build/processes.md)."""
