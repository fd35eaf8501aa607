"""The helpers for an application's tests (docs/how-to/test-your-service.md)."""
