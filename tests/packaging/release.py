"""Tests of the scripts that the release workflow runs."""

import json
import os
import re
import shutil
import subprocess
import tarfile
import tomllib
import zipfile
from pathlib import Path

from containers import folder, run

SCRIPTS = Path("adapters/packaging/release")
VERSION = tomllib.loads(Path("Cargo.toml").read_text())["workspace"]["package"]["version"]
GNU = f"{os.uname().machine}-unknown-linux-gnu"
MUSL = GNU.replace("gnu", "musl")
PROFILE = f"tenure-{VERSION}-{GNU}.profdata"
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


def with_stand_ins(**scripts: str) -> dict[str, str]:
    """The environment of a build in which scripts replace tools."""
    tools = folder()
    for name, script in scripts.items():
        (tools / name).write_text(f"#!/bin/sh\n{script}\n")
        (tools / name).chmod(0o755)
    return os.environ | {
        "PATH": f"{tools}:{os.environ['PATH']}",
        "CARGO_TARGET_DIR": str(folder()),
        "DPKG_DEB_COMPRESSOR_TYPE": "none",
    }


def build_with_profile(static: str) -> Path:
    """Runs `build` with the targets of a release. The compiler writes TENURE, or `static`."""
    cargo = """if [ "$1" = tree ]; then exec echo crate; fi
until [ "$1" = --target ]; do shift; done
echo "$CARGO_ENCODED_RUSTFLAGS" >"$CARGO_TARGET_DIR/$2.flags"
case $2 in *-musl) TENURE=$STATIC ;; esac
install -D -s "$TENURE" "$CARGO_TARGET_DIR/$2/release/tenure"
"""
    sysroot = folder()
    for triple in (GNU, MUSL):
        (sysroot / "lib/rustlib" / triple / "lib").mkdir(parents=True)
    rustc = f"[ $1 = -vV ] && echo host: {GNU} || echo {sysroot}"
    variables = with_stand_ins(cargo=cargo, rustc=rustc) | {"STATIC": static}
    results = Path(variables["CARGO_TARGET_DIR"], "dist")
    results.mkdir()
    (results / PROFILE).write_text("counts")  # in the folder that is replaced
    run("adapters/packaging/build", "--profile", results / PROFILE, env=variables)
    return results


def check_profile() -> None:
    results = build_with_profile("/bin/true")
    [used] = re.findall(r"-Cprofile-use=([^\x1f]*)", (results.parent / f"{GNU}.flags").read_text())
    assert Path(used).read_text() == (results / PROFILE).read_text() == "counts"
    sums = (results / "SHA256SUMS").read_text()
    assert PROFILE in sums and f"{MUSL}.tar.gz" in sums
    root, [package] = folder(), results.glob("tenure_*.deb")
    run("dpkg-deb", "--extract", package, root)
    for server in (root / "usr/bin/tenure", results / "image/tenure"):
        run("cmp", server, results.parent / GNU / "release/tenure")


def pack_program(results: Path) -> Path:
    out = folder() / "packages"
    run(SCRIPTS / "pack_program.py", out, results)
    return out


def check_program_packages() -> None:
    mac = build_on_a_mac("one")
    packages = pack_program(mac)
    run("diff", "-r", packages, pack_program(mac))
    for name in ("tenure-bin", "tenure-bin-darwin-arm64"):
        manifest = run("tar", "-xOf", packages / f"{name}-{VERSION}.tgz", "package/package.json")
        assert not re.search('scripts|dependencies|"os"|"cpu"', manifest, re.IGNORECASE)
        assert ("tenure" in json.loads(manifest)["bin"]) == (name == "tenure-bin")
    [file] = packages.glob("*.whl")
    with zipfile.ZipFile(file) as wheel:
        assert b"Requires-Dist" not in wheel.read(f"tenure_bin-{VERSION}.dist-info/METADATA")


def check_launcher() -> None:
    modules = folder() / "Zoë's project/os=linux/node_modules"
    modules.mkdir(parents=True)
    packages = pack_program(build_on_a_mac("one"))
    run("tar", "-xf", packages / f"tenure-bin-{VERSION}.tgz", cwd=modules)
    command = folder() / "tenure"
    command.symlink_to(modules / "package/bin/tenure")
    name = run("node", "-p", "`tenure-bin-${process.platform}-${process.arch}`").strip()
    done = subprocess.run([command], capture_output=True, text=True)
    assert done.returncode == 127 and f"{name}-{VERSION}.tgz" in done.stderr, done
    run("install", "-D", "/bin/sh", modules / name / "bin/tenure")
    assert run(command, "-c", "cat; echo $PPID", input="parent ") == f"parent {os.getpid()}\n"
    run("install", "/usr/bin/env", modules / name / "bin/tenure")
    odd = {"a.b": "it's\n$HOME `x` \\ \udcff", "TF_VAR_a-b": "", "IFS": "x", "_0": "é", "PWD": "/x"}
    variables = odd | {"PATH": os.environ["PATH"], "NODE_OPTIONS": "--none-such"}
    passed = subprocess.check_output([command], env=variables)
    assert passed == subprocess.check_output(["env"], env=variables), passed
    run("sed", "-i", "s/env -S/env --none-such/", modules / "package/launch.js")  # as in BusyBox
    assert os.fsencode(f"a.b={odd['a.b']}\n") in subprocess.check_output([command], env=variables)


def check_atomics() -> None:
    for cpu in ("aarch64", "x86_64"):
        sysroot = folder()
        (sysroot / f"lib/rustlib/{cpu}-unknown-linux-musl/lib").mkdir(parents=True)
        rustc = f"[ $1 = -vV ] && echo host: {GNU} || echo {sysroot}"
        variables = with_stand_ins(rustc=rustc, cargo='echo "flags: $CFLAGS"; [ $1 = tree ]')
        done = subprocess.run("adapters/packaging/build", capture_output=True, env=variables)
        assert (b"-mno-outline-atomics" in done.stdout) == (cpu == "aarch64"), done


def check_wrong_llvm() -> None:
    variables = with_stand_ins(rustc="echo host: x86_64-linux-gnu; echo LLVM version: 2.0")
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
    changelog.write_text(f"## {VERSION}, unreleased\nlocks\n")
    assert run(notes, "--rehearse") == "locks\n"
    assert "CHANGELOG.md" in refusal(notes, tag)
    changelog.write_text(f"# Changes\n## {VERSION}\n### New\nlocks\n## 0.0.1\nold\n")
    verdict = clone / ".ci/verdict"
    verdict.parent.mkdir()
    verdict.write_text("#!/bin/sh\necho .ci/long marks\nexit 1\n")
    verdict.chmod(0o755)
    assert ".ci/long marks" in refusal(notes, tag)
    verdict.write_text("#!/bin/sh\necho Nothing is lacking.\n")
    assert run(notes, tag) == "### New\nlocks\n"
    assert tag in refusal(notes, VERSION)
    for name in versioned:
        (clone / name).write_text(Path(name).read_text().replace(VERSION, "0.0.1"))
        assert name in refusal(notes, tag)
        shutil.copy(name, clone / name)
