"""Transactions across services."""
