"""How peers and clients log in: roles, passwords, pg_hba.conf and certificates."""
