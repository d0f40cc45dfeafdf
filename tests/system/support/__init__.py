"""Starts servers and calls them, for all system tests in Python. tests/README.md describes the modules."""
