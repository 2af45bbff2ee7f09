"""prepare.py COMMIT RELEASED MIXED: writes the two trees in which a release's own tests run.

RELEASED gets the source of the release, with the changes of `exceptions.toml`. MIXED gets this
source, with the release's conformance suite, manual and tests of clients in the place of its own.
"""

import re
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
PYTHON_TESTS = "adapters/clients/python/tests/test_*.py"
JAVA_TESTS = "adapters/clients/java/src/test/java/tenure/*Test.java"
ACTION = "adapters/clients/node/action"
# Fixtures that reach into a client, such as Go's export_test.go, stay those of this source.
FROM_RELEASE = (
    "README.md",
    "docs",
    "tests/conformance",
    "tests/released/programs",
    "tests/released/releases.txt",
    "adapters/client/README.md",
    "adapters/client/examples",
    "adapters/clients/*/README.md",
    "adapters/clients/go/*_test.go",
    "adapters/clients/node/test",
    PYTHON_TESTS,
    JAVA_TESTS,
)
# Of the releases that have them. The tests of the Action run the steps of its README.
FROM_LATER_RELEASES = (
    f"{ACTION}/README.md",
    f"{ACTION}/test",
    "adapters/clients/go/tenuretest/server_test.go",
)
NOT_FROM_RELEASE = ("adapters/clients/go/export_test.go", "tests/conformance/requirements.txt")
INTERNAL_PYTHON_TESTS = (
    "core",
    "failover",
    "learned",
    "proxies",
    "quickest",
    "renewals",
    "routes",
    "settings",
    "turns",
)
ONLY_ABOUT_INTERNALS = (
    "adapters/clients/go/internal/**/*_test.go",
    "adapters/clients/java/src/test/java/tenure/internal",
    *(JAVA_TESTS.replace("*", name) for name in ("Pace", "TestServer", "Zone")),
    *(PYTHON_TESTS.replace("*", name) for name in INTERNAL_PYTHON_TESTS),
)
NO_CHECKSTYLE_RULES = '<module name="Checker"/>\n'


@dataclass(frozen=True)
class Language:
    """Regular expressions that find the tests of internal names among the others of a file."""

    files: str
    test: str
    # Its group has the imported names.
    internal_import: str
    internal_use: str
    # Linters must not object to the gaps that the removed tests leave.
    header: str = ""


LANGUAGES = (
    Language(
        files=PYTHON_TESTS,
        test=r"^(?:    @.*\n)*    (?:async )?def test_.*\n(?:(?:    [ )].*)?\n)*",
        internal_import=r"^from tenure(?:\._\S+ import | import (?=_))(.*)\n",
        internal_use=r"(?<!\bos)\._[a-z]|import _",
        header="# ruff: noqa\n# fmt: off\n",
    ),
    Language(
        files=JAVA_TESTS,
        test=r"^    @Test\n(?:.*\n)*?    }\n",
        internal_import=r"^import (?:static )?tenure\.internal\.\S+\.(\w+);\n",
        internal_use=r"\.lease\(\)",
    ),
    Language(
        files=f"{ACTION}/test/*.test.mjs",
        test=r"^    test\(.*\{\n(?:.*\n)*?    }\);\n",
        internal_import=r'^import \{(.*)} from "\.\./\w+\.mjs";\n',
        internal_use=r'import\("\.\./\w+\.mjs"\)',
        header="/* eslint-disable */\n// @ts-nocheck\n",
    ),
)


def git(*arguments: str | Path) -> bytes:
    return subprocess.check_output(["git", *arguments], cwd=ROOT)


def remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def copy(source: Path, destination: Path) -> None:
    """The copies get the present time, so that cargo takes no earlier build for theirs."""
    destination.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, destination, copy_function=shutil.copy)
    else:
        shutil.copy(source, destination)


def replace_once(file: Path, old: str, new: str) -> None:
    text = file.read_text()
    if text.count(old) != 1:
        sys.exit(f"error: {file} must have this text once, not {text.count(old)} times: {old}")
    file.write_text(text.replace(old, new))


def write_released(commit: str, tree: Path) -> None:
    remove(tree)
    tree.mkdir(parents=True)
    subprocess.run(["tar", "-x"], input=git("archive", commit), cwd=tree, check=True)
    for row in tomllib.loads((HERE / "exceptions.toml").read_text()).get("exception", []):
        if not row.get("wrong_result"):
            sys.exit(f"error: the exception for {row['file']} must name its wrong_result")
        if row["release"] == commit:
            replace_once(tree / row["file"], row["old"], row["new"])
            print(f"exception in {row['file']}: {row['wrong_result']}")


def remove_internal_tests(file: Path, language: Language) -> None:
    text = file.read_text()
    names = re.findall(r"\w+", " ".join(re.findall(language.internal_import, text, re.M)))
    internal = "|".join([language.internal_use, *(rf"\b{name}\b" for name in names)])
    tests = re.findall(language.test, text, re.M)
    removed = [test for test in tests if re.search(internal, test)]
    for test in removed:
        text = text.replace(test, "")
    code = re.sub(language.internal_import, "", text, flags=re.M)
    # The remaining tests may share a helper that needs an internal name.
    has_internal_helper = any(re.search(rf"\b{name}\(", code) for name in names)
    file.write_text(language.header + (text if has_internal_helper else code))
    if removed:
        print(f"{file.name}: left out {len(removed)} of {len(tests)} tests for internal names")


def version_of(tree: Path) -> str:
    return str(tomllib.loads((tree / "Cargo.toml").read_text())["workspace"]["package"]["version"])


def write_mixed(released: Path, tree: Path) -> None:
    remove(tree)
    # The suite takes earlier clients from the history.
    git("-c", "init.defaultBranch=main", "clone", "--quiet", "--shared", "--no-checkout", ".", tree)
    for name in git("ls-files", "-zco", "--exclude-standard").decode().split("\0"):
        if (ROOT / name).is_file():
            copy(ROOT / name, tree / name)
    present = tuple(name for name in FROM_LATER_RELEASES if (released / name).exists())
    for pattern in FROM_RELEASE + present:
        for path in list(tree.glob(pattern)):
            remove(path)
        paths = list(released.glob(pattern))
        assert paths, f"the release has no {pattern}"
        for path in paths:
            copy(path, tree / path.relative_to(released))
    for name in NOT_FROM_RELEASE:
        copy(ROOT / name, tree / name)
    for path in [path for pattern in ONLY_ABOUT_INTERNALS for path in tree.glob(pattern)]:
        remove(path)
        print(f"{path.relative_to(tree)}: left out for internal names")
    for language in LANGUAGES:
        for file in sorted(tree.glob(language.files)):
            remove_internal_tests(file, language)
    rules = tree / "adapters/clients/java/checkstyle.xml"
    rules.write_text(rules.read_text().partition("<module")[0] + NO_CHECKSTYLE_RULES)
    # A user of Maven upgrades by this edit.
    readme = tree / "adapters/clients/java/README.md"
    replace_once(readme, f">{version_of(released)}<", f">{version_of(ROOT)}<")


if __name__ == "__main__":
    write_released(sys.argv[1], Path(sys.argv[2]))
    write_mixed(Path(sys.argv[2]), Path(sys.argv[3]))
