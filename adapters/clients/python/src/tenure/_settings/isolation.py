"""The variables by which child processes inherit the isolation of tests."""

import os

from .text import variable

# Any value isolates a process. Its URLs are those of the running test servers, the newest last.
TEST_SERVERS = "TENURE_TEST_SERVERS"
# With this prefix, TENURE_CLIENT_FILE names no file. That stops clients that know no isolation.
BLOCKED = "/blocked-in-isolated-tests/"
# The suffix under which a variable is kept while a test server replaces it.
SAVED = "_OUTSIDE_TESTS"


def inherited_servers() -> list[str]:
    """The URLs in TEST_SERVERS."""
    return [word for word in (variable(TEST_SERVERS) or "").split() if "://" in word]


def client_file() -> str:
    """The user's value of TENURE_CLIENT_FILE."""
    return (variable("TENURE_CLIENT_FILE") or "").removeprefix(BLOCKED)


def real_variable(name: str) -> str | None:
    """The value that a variable has without a test server."""
    return variable(name + SAVED if name + SAVED in os.environ else name)
