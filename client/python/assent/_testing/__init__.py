"""The helpers for an application's tests (docs/build/testing.md)."""
