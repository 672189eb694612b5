"""Creating, examining and replacing the contents of a data directory."""
