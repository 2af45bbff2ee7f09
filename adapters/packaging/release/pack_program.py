#!/usr/bin/env python3
"""Repacks the archives of `build` as wheels and npm packages. The same input gives the same bytes.

No package depends on another, since a stranger may own their names in a registry.
"""

import argparse
import base64
import gzip
import hashlib
import io
import json
import stat
import tarfile
import tomllib
import zipfile
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
PROJECT = tomllib.loads((HERE.parents[2] / "Cargo.toml").read_text())["workspace"]["package"]
VERSION = PROJECT["version"]
SUMMARY = "The server and command line of the distributed lock service Tenure"
LICENSES = ("COPYRIGHT", "LICENSE-APACHE")
Files = dict[str, bytes]


class Platform(NamedTuple):
    """One platform, as Rust, npm and pip name it."""

    target: str
    os: str
    cpu: str
    tags: str


# A static program suits every C library. `build` sets the version of macOS.
PLATFORMS = (
    Platform(
        "x86_64-unknown-linux-musl", "linux", "x64", "manylinux_2_5_x86_64.musllinux_1_1_x86_64"
    ),
    Platform(
        "aarch64-unknown-linux-musl",
        "linux",
        "arm64",
        "manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    ),
    Platform("x86_64-apple-darwin", "darwin", "x64", "macosx_11_0_x86_64"),
    Platform("aarch64-apple-darwin", "darwin", "arm64", "macosx_11_0_arm64"),
)


def read_archive(path: Path) -> Files:
    with tarfile.open(path) as tar:
        return {Path(it.name).name: file.read() for it in tar if (file := tar.extractfile(it))}


def mode(path: str) -> int:
    return 0o755 if path.endswith("/tenure") else 0o644


def write_wheel(out: Path, platform: Platform, program: bytes, licenses: Files) -> None:
    """See "Binary distribution format" in the Python Packaging User Guide."""
    name = f"tenure_bin-{VERSION}"
    info = f"{name}.dist-info"
    metadata = f"Metadata-Version: 2.4\nName: tenure-bin\nVersion: {VERSION}\nSummary: {SUMMARY}\n"
    metadata += f"License-Expression: {PROJECT['license']}\nClassifier: Private :: Do Not Upload\n"
    metadata += "".join(f"License-File: {file}\n" for file in licenses)
    metadata += f"Description-Content-Type: text/plain\n\n{SUMMARY}.\n"
    header = "Wheel-Version: 1.0\nGenerator: tenure\nRoot-Is-Purelib: false\n"
    header += "".join(f"Tag: py3-none-{tag}\n" for tag in platform.tags.split("."))
    files = {f"{name}.data/scripts/tenure": program}
    files |= {f"{info}/licenses/{file}": text for file, text in licenses.items()}
    files |= {f"{info}/METADATA": metadata.encode(), f"{info}/WHEEL": header.encode()}
    record = ""
    for path, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
        record += f"{path},sha256={digest},{len(content)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with zipfile.ZipFile(out / f"{name}-py3-none-{platform.tags}.whl", "w") as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (stat.S_IFREG | mode(path)) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


def write_npm_package(out: Path, name: str, files: Files) -> None:
    # With `os` and `cpu`, a package would have to be optional, and so be installed in production.
    command = name.replace("-bin", "")
    manifest = {"name": name, "version": VERSION, "description": SUMMARY, "private": True}
    manifest |= {"license": PROJECT["license"], "bin": {command: "bin/tenure"}}
    files = files | {"package.json": json.dumps(manifest, indent=2).encode()}
    with (
        gzip.GzipFile(out / f"{name}-{VERSION}.tgz", "wb", compresslevel=6, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as package,
    ):
        for path, content in files.items():
            entry = tarfile.TarInfo(f"package/{path}")
            entry.size, entry.mode = len(content), mode(path)
            package.addfile(entry, io.BytesIO(content))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("out", metavar="NEW_DIR", type=Path)
    parser.add_argument("results", metavar="RESULTS", type=Path, nargs="+")
    args = parser.parse_args()
    archives = {
        platform: archive
        for platform in PLATFORMS
        for results in args.results
        for archive in results.glob(f"tenure-{VERSION}-{platform.target}.tar.gz")
    }
    if not archives:
        parser.error(f"no archive of {VERSION} for musl or macOS: run `build` with such a target")
    if args.out.exists():
        parser.error(f"{args.out} exists: name a new directory")
    args.out.mkdir(parents=True)
    for platform, archive in archives.items():
        files = read_archive(archive)
        licenses = {name: files[name] for name in LICENSES}
        write_wheel(args.out, platform, files["tenure"], licenses)
        name = f"tenure-bin-{platform.os}-{platform.cpu}"
        native = licenses | {"bin/tenure": files["tenure"]}
        write_npm_package(args.out, name, native)
    launcher = {file.name: file.read_bytes() for file in sorted(HERE.parents[2].glob("LICENSE-*"))}
    launcher |= {name: (HERE / "npm" / name).read_bytes() for name in ("index.js", "launch.js")}
    launcher["bin/tenure"] = (HERE / "npm/tenure").read_bytes()
    write_npm_package(args.out, "tenure-bin", launcher)
    packages = sorted(args.out.iterdir())
    sums = (f"{hashlib.sha256(it.read_bytes()).hexdigest()}  {it.name}\n" for it in packages)
    (args.out / "SHA256SUMS").write_text("".join(sums))


main()
