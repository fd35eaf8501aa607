"""Declared steps."""
