"""quorumctl: creates and operates pg_quorum clusters.  See README in this directory."""

VERSION = "1.6"
