"""The commands, which cli.py calls."""
