"""Reads test/known_faults.txt.  A finding that it lists is printed, but does not fail the run."""
import re
from pathlib import Path

_ENTRIES = re.findall(r'^([a-z][\w-]*)\n((?: +.*\n)+)', (Path(__file__).parents[1] / 'known_faults.txt').read_text(),
                      re.MULTILINE)
_PATTERNS = [(name, pattern) for name, text in _ENTRIES
             for pattern in re.findall(r'^ +chaos: (.*)', text, re.MULTILINE)]


def known_fault(finding):
    """The name of the entry for this "oracle: what", or None."""
    return next((name for name, pattern in _PATTERNS if re.match(pattern, finding)), None)
