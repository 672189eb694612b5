"""The parts of class Join; commands/join.py puts them in order."""
