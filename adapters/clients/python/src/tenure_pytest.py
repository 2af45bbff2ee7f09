"""The pytest plugin, with the fixture `tenure_server`.

pytest loads it before any conftest.py, where gevent may still have to patch `ssl`. So it is outside
the package `tenure`, and imports that late.
"""

from collections.abc import Iterator

import pytest


def _redirecting_server() -> Iterator[str]:
    from tenure.testing import server

    with server(redirect=True) as url:
        yield url


@pytest.fixture
def tenure_server(_tenure_session_server: str) -> Iterator[str]:
    """The URL of an empty server for this test. All clients that were not given `urls` use it.

    During the rest of the run, those clients use another temporary server.
    """
    yield from _redirecting_server()


@pytest.fixture(scope="session")
def _tenure_session_server() -> Iterator[str]:
    """Serves fixtures of a wider scope, other tests, and threads that outlive their test."""
    yield from _redirecting_server()


@pytest.fixture(scope="session", autouse=True)
def _tenure_early_start(request: pytest.FixtureRequest) -> None:
    """Starts the session's server before the project's fixtures, if any test needs it."""
    name = "_tenure_session_server"
    if any(name in getattr(item, "fixturenames", ()) for item in request.session.items):
        request.getfixturevalue(name)
