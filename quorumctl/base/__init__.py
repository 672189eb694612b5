"""Errors, output, files, addresses, accounts and connections.  Imports no other folder."""
