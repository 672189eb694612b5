"""The entry point."""

import importlib.util
import os
import sys

if __name__ == "__main__":
    if importlib.util.find_spec("psycopg2") is None:
        sys.exit(f"quorumctl: {sys.executable} has no module psycopg2 (package python3-psycopg2)")
    sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    from quorumctl import cli

    sys.exit(cli.main())
