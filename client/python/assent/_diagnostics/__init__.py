"""Checks of the application's own logic."""
