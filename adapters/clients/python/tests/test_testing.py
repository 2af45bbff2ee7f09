"""How the test helpers find their program, and keep tests away from the configured cluster."""

import os
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from support import only

import tenure.testing


class Program(unittest.TestCase):
    def fails_with(self, kind: type[Exception], message: str) -> None:
        with self.assertRaisesRegex(kind, message), tenure.testing.server():
            pass

    def test_the_variable_goes_before_the_path_and_that_before_the_wheel(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(only(PATH=str(folder / "path")))

        def add(name: str, text: str) -> None:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)

        self.fails_with(FileNotFoundError, "tenure_bin")
        add("lib/tenure_bin-1.dist-info/RECORD", "../bin/tenure,,\n")
        add("bin/tenure", "#!/bin/sh\necho of the wheel")
        self.enterContext(mock.patch("sys.path", [str(folder / "lib"), *sys.path]))
        self.fails_with(RuntimeError, "of the wheel")
        add("path/tenure", "#!/bin/sh\necho in the path")
        self.fails_with(RuntimeError, "in the path")
        os.environ["TENURE"] = "/none-such"
        self.fails_with(FileNotFoundError, "none-such")
