"""The manual's code blocks, for the tests that are written in Python.  See test/lib/Manual.pm."""

import re
from pathlib import Path


def block(page, test, pattern):
    """The text of the only block of this test in which the pattern is found."""
    blocks = re.findall(rf"^```\w+ test={test}\n(.*?)^```$", Path(page).read_text(), re.M | re.S)
    found = [text for text in blocks if re.search(pattern, text)]
    assert len(found) == 1, f"{page} has {len(found)} blocks of {test} with {pattern}"
    return found[0]
