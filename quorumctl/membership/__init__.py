"""The cluster, and its other members."""
