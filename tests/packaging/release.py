"""Tests of the scripts that the release workflow runs."""

import os
import re
import shutil
import subprocess
import tarfile
import tomllib
from pathlib import Path

from containers import folder, run

SCRIPTS = Path("adapters/packaging/release")
VERSION = tomllib.loads(Path("Cargo.toml").read_text())["workspace"]["package"]["version"]
MAC = "aarch64-apple-darwin"
TOOLS_OF_A_MAC = (
    "basename bash cat cut dirname find git grep gzip install ls mkdir mktemp rm sed shasum sort "
    "tee xargs"
)


def refusal(*words: str | Path) -> str:
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.returncode == 1, done
    return done.stderr


def build_on_a_mac(program: str) -> Path:
    """Runs `build` without the tools that only Linux has. The compiler writes `program`."""
    tools, sysroot, target = folder(), folder(), folder()
    for name, real in [*((name, name) for name in TOOLS_OF_A_MAC.split()), ("gtar", "tar")]:
        (tools / name).symlink_to(shutil.which(real) or real)
    for triple in (MAC, "x86_64-unknown-linux-gnu"):
        (sysroot / "lib/rustlib" / triple / "lib").mkdir(parents=True)
    built = target / MAC / "release/tenure"
    built.parent.mkdir(parents=True)
    stand_ins = {
        "rustc": f"[ $1 = -vV ] && echo host: {MAC} || echo {sysroot}",
        "cargo": f"[ $1 = tree ] && echo bytes: MIT || echo {program} >{built}",
    }
    for name, script in stand_ins.items():
        (tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (tools / name).chmod(0o755)
    variables = {"PATH": str(tools), "CARGO_TARGET_DIR": str(target)}
    run("adapters/packaging/build", env=os.environ | variables)
    return target / "dist"


def with_stand_in(name: str, script: str) -> dict[str, str]:
    """The environment of a build in which `script` replaces a tool."""
    tool = folder() / name
    tool.write_text(f"#!/bin/sh\n{script}\n")
    tool.chmod(0o755)
    return os.environ | {
        "PATH": f"{tool.parent}:{os.environ['PATH']}",
        "CARGO_TARGET_DIR": str(folder()),
        "DPKG_DEB_COMPRESSOR_TYPE": "none",
    }


def check_profile() -> None:
    cargo = """if [ "$1" = tree ]; then exec echo crate; fi
until [ "$1" = --target ]; do shift; done
echo "$CARGO_ENCODED_RUSTFLAGS" >"$CARGO_TARGET_DIR/$2.flags"
install -D -s "$TENURE" "$CARGO_TARGET_DIR/$2/release/tenure"
"""
    variables = with_stand_in("cargo", cargo)
    target = Path(variables["CARGO_TARGET_DIR"])
    host = run("rustc", "--print", "host-tuple").strip()
    profile = target / f"dist/tenure-{VERSION}-{host}.profdata"  # in the folder that is replaced
    profile.parent.mkdir()
    profile.write_text("counts")
    sums = run("adapters/packaging/build", "--profile", profile, env=variables)
    [used] = re.findall(r"-Cprofile-use=([^\x1f]*)", (target / f"{host}.flags").read_text())
    assert Path(used).read_text() == profile.read_text() == "counts"
    assert profile.name in sums


def check_wrong_llvm() -> None:
    variables = with_stand_in("rustc", "echo host: x86_64-linux-gnu; echo LLVM version: 2.0")
    command = ["adapters/packaging/build", "--train"]
    done = subprocess.run(command, capture_output=True, text=True, env=variables)
    assert done.returncode == 2 and "rustup component add llvm-tools" in done.stderr, done


def check_collect(linux: Path) -> None:
    mac, assets = build_on_a_mac("one"), folder() / "assets"
    archive = f"tenure-{VERSION}-{MAC}.tar.gz"
    run(SCRIPTS / "collect", assets, linux, mac, linux)
    checked = re.findall(r"(.*): OK", run("sha256sum", "--check", "SHA256SUMS", cwd=assets))
    built = {file.name for file in (*linux.iterdir(), *mac.iterdir()) if file.is_file()}
    assert {*checked, "SHA256SUMS"} == built == set(os.listdir(assets))
    with tarfile.open(assets / archive) as packed:
        assert packed.getmember(f"tenure-{VERSION}/tenure").mode == 0o755

    other = build_on_a_mac("two")
    assert "has another" in refusal(SCRIPTS / "collect", folder() / "assets", mac, other)
    (mac / archive).write_text("cut")
    assert "is damaged" in refusal(SCRIPTS / "collect", folder() / "assets", mac)


def check_notes() -> None:
    clone, tag = folder(), f"v{VERSION}"
    clients = ("java/pom.xml", "node/package.json", "python/pyproject.toml")
    versioned = ["Cargo.toml", "adapters/packaging/chart/Chart.yaml"]
    versioned += [f"adapters/clients/{name}" for name in clients]
    run("cp", "--parents", SCRIPTS / "notes", *versioned, clone)
    notes, changelog = clone / SCRIPTS / "notes", clone / "CHANGELOG.md"
    changelog.write_text(f"## {VERSION}, unreleased\n")
    assert "CHANGELOG.md" in refusal(notes, tag)
    changelog.write_text(f"# Changes\n## {VERSION}\n### New\nlocks\n## 0.0.1\nold\n")
    assert run(notes, tag) == "### New\nlocks\n"
    assert tag in refusal(notes, VERSION)
    for name in versioned:
        (clone / name).write_text(Path(name).read_text().replace(VERSION, "0.0.1"))
        assert name in refusal(notes, tag)
        shutil.copy(name, clone / name)
