"""Remembers which of the packages' own tests have passed, and with which inputs."""

import functools
import hashlib
import os
from pathlib import Path

HERE = Path(__file__).resolve().parent


class Result:
    """The result of the test `LANGUAGE::NAME`."""

    def __init__(self, room: Path, name: str, pages: list[Path]) -> None:
        self._mark = room / "passed" / name
        # `run` has written what the installation depends on, or an empty line if it cannot tell.
        installation = room / name.partition("::")[0] / "inputs"
        self._is_comparable = bool(installation.read_text().strip())
        files = [installation, Path(os.environ["TENURE"]), *sorted(HERE.glob("*.py")), *pages]
        self._inputs = "".join(f"{_digest(file)} {file}\n" for file in files)

    def is_reusable(self) -> bool:
        if os.environ.get("REINSTALL") or os.environ.get("ONLY") or os.environ.get("FULL"):
            return False
        return (
            self._is_comparable and self._mark.exists() and self._mark.read_text() == self._inputs
        )

    def forget(self) -> None:
        self._mark.unlink(missing_ok=True)

    def note_success(self) -> None:
        self._mark.parent.mkdir(exist_ok=True)
        self._mark.write_text(self._inputs)


@functools.cache
def _digest(file: Path) -> str:
    with file.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()
