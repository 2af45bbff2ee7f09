"""The pytest plugin, with the fixture `tenure_server`. It does nothing in a suite without that.

pytest loads it before any conftest.py, where gevent may still have to patch `ssl`. So it is outside
the package `tenure`, and imports that late.
"""

import warnings
from collections.abc import Generator, Iterator
from typing import Any

import pytest

_is_isolated_late = False


@pytest.fixture
def tenure_server(_tenure_isolation: None) -> Iterator[str]:
    """The URL of an empty server, which all clients use during this test."""
    from tenure.testing import server

    with server() as url:
        yield url


@pytest.fixture(scope="session")
def _tenure_isolation() -> None:
    """Tells the fixture above from a project's own of that name."""
    _isolate()
    if _is_isolated_late:
        risk = "imports, and runs of other test files, can reach your real cluster"
        warnings.warn(f"{risk}: call tenure.testing.isolate() in conftest.py", stacklevel=1)


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report() -> Generator[None, Any, None]:
    """Sees also the tests that the command line does not select."""
    nodes = (yield).get_result().result
    if any("_tenure_isolation" in getattr(node, "fixturenames", ()) for node in nodes):
        _isolate()


def _isolate() -> None:
    from tenure._cluster.redirection import is_isolated, isolate

    global _is_isolated_late
    _is_isolated_late |= not is_isolated()
    isolate()
