"""The client and its global transactions."""
