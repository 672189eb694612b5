"""The server on this machine, and its settings."""
