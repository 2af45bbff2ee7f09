"""The addresses of requests. Names travel in the query, because a proxy may rewrite a path."""

import functools

from .._errors import TenureError
from .._names import segment


class NameChanged(TenureError):
    """A request has taken effect, but on another lock than the one that it named."""


class Route:
    """A path in the client's zone, with `{}` for each name. That of a raw request is complete."""

    def __init__(self, template: str, *names: str) -> None:
        self.template = template
        self.names = names
        self._escaped = list(map(segment, names))
        self._path = template.replace("{}", "-")
        self._query = [f"name={name}" for name in self._escaped]

    def __str__(self) -> str:
        return self.template.format(*self._escaped)

    def target(self, root: str, parameters: list[str], is_for_old_server: bool) -> str:
        """The path and the query. Servers before version 0.4 take names only in the path."""
        path = str(self) if is_for_old_server else self._path
        query = "&".join(parameters if is_for_old_server else self._query + parameters)
        return f"{root}{path}?{query}" if query else root + path

    def check_answer(self, lock: str | None) -> None:
        """Raises `NameChanged` if a name in the path has lost a `/` or a `.` on its way."""
        name = "".join(self.names)
        if lock and any(lock.count(mark) < name.count(mark) for mark in "/."):
            raise NameChanged(
                "unsupported",
                f"a proxy has changed the name {name} to {lock}: upgrade the servers to "
                "version 0.4, or make the proxy pass paths on unchanged",
            )


@functools.lru_cache(maxsize=256)
def lock_route(name: str, verb: str = "") -> Route:
    """The route of a lock, for a result of `lock_name`. A `verb` begins with a colon."""
    return Route("/locks/{}" + verb, name)
