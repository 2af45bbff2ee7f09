"""Runs the cases with each driver, and the other checks of the clients. `run` prepares it."""

import asyncio
import json
import os
import re
import resource
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from cases import CASES, Case
from cluster import ENVIRONMENT, Cluster
from scene import Clusters, Driver, Scene

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PACKAGE = ROOT / "adapters/clients/python"
CASE_SECONDS = 60
CASES_AT_ONCE = 8


class Run:
    """The results so far."""

    def __init__(self, room: Path, clusters: Clusters) -> None:
        self.room, self.clusters = room, clusters
        self.passed = self.failed = 0
        self._only = os.environ.get("ONLY", "")

    async def test(self, name: str, body: Callable[[], Awaitable[None]]) -> None:
        if not re.search(self._only, name):
            return
        began = time.monotonic()
        try:
            async with asyncio.timeout(CASE_SECONDS):
                await body()
        except Exception:
            self.failed += 1
            print(f"test {name} ... FAILED\n{traceback.format_exc()}", flush=True)
        else:
            self.passed += 1
            print(f"test {name} ... ok ({time.monotonic() - began:.1f} s)", flush=True)

    def command(self, driver: str) -> list[str]:
        if driver == "node":
            return ["node", str(self.room / "node/driver.mjs")]
        if driver == "rust":
            return [os.environ["TENURE_RUST_DRIVER"]]
        return [sys.executable, str(HERE / "drivers/python.py"), driver.removeprefix("python-")]

    async def cases(self, name: str) -> None:
        driver = await Driver.start(self.command(name))
        waiting = iter(CASES)

        async def play(case: Case) -> None:
            scene = Scene(self.clusters, self.command(name), driver)
            try:
                await case(scene)
            finally:
                await scene.close()

        async def work() -> None:
            for case in waiting:
                await self.test(f"{name}::{case.__name__}", partial(play, case))

        try:
            await asyncio.gather(*(work() for _ in range(CASES_AT_ONCE)))
        finally:
            await driver.stop()

    async def output(self, *command: str | Path, input: str = "", cluster: Cluster) -> str:
        """Runs a program, which must succeed, with the addresses of a cluster."""
        pipe, place = asyncio.subprocess.PIPE, {"TENURE_URLS": ",".join(cluster.urls)}
        process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=pipe, env=ENVIRONMENT | place
        )
        try:
            said, errors = await process.communicate(input.encode())
        finally:
            if process.returncode is None:
                process.kill()
        assert process.returncode == 0, said.decode() + errors.decode()
        return said.decode()

    async def python_types(self) -> None:
        calm = self.clusters.calm
        document = json.dumps(await calm.ask("GET /openapi.json"))
        types = await self.output(
            sys.executable, PACKAGE / "generate.py", input=document, cluster=calm
        )
        is_fresh = types == (PACKAGE / "src/tenure/_schema.py").read_text()
        assert is_fresh, f"_schema.py is stale: see {PACKAGE}/generate.py"

    async def python_tests(self) -> None:
        await self.output(
            sys.executable, PACKAGE / "tests/test_client.py", cluster=self.clusters.calm
        )

    async def node_types(self) -> None:
        calm, tools = self.clusters.calm, self.room / "node/tools"
        document = json.dumps(await calm.ask("GET /openapi.json"))
        types = await self.output("node", tools / "scripts/types.mjs", input=document, cluster=calm)
        is_fresh = types == (tools / "src/openapi.ts").read_text()
        assert is_fresh, "src/openapi.ts is stale: see adapters/clients/node/README.md"

    async def node_tests(self) -> None:
        tests = sorted(self.room.glob("node/tools/test/*.test.js"))
        assert tests
        await self.output("node", "--test", *tests, cluster=self.clusters.calm)

    async def examples(self, language: str) -> None:
        """Runs each example of the manual. Its comments `prints: TEXT` tell what it prints."""
        blocks = re.findall(
            f"```{language}\n(.*?)```", (ROOT / "docs/CLIENTS.md").read_text(), re.S
        )
        assert blocks
        program, file = sys.executable, self.room / "example.py"
        if language == "js":
            program, file = "node", self.room / "node/example.mjs"
        for block in blocks:
            file.write_text(block)
            said = await self.output(program, file, cluster=self.clusters.calm)
            for text in re.findall("prints: (.*)", block):
                assert re.search(re.escape(text).replace("…", ".+"), said), f"{block}\n{said}"

    async def others(self, drivers: list[str]) -> None:
        if any(driver.startswith("python") for driver in drivers):
            await self.test("python::types_are_fresh", self.python_types)
            await self.test("python::own_tests", self.python_tests)
            await self.test("python::examples", partial(self.examples, "python"))
        if "node" in drivers:
            await self.test("node::types_are_fresh", self.node_types)
            await self.test("node::own_tests", self.node_tests)
            await self.test("node::examples", partial(self.examples, "js"))


async def main(room: Path, drivers: list[str], data: Path) -> bool:
    task = asyncio.current_task()
    assert task
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    clusters = Clusters(
        plain=Cluster(data / "plain", 3),
        secure=Cluster(data / "secure", 3, tls=True),
        calm=Cluster(data / "calm", 1),
        foreign=Cluster(data / "foreign", 1, tls=True),
    )
    run = Run(room, clusters)
    try:
        async with asyncio.timeout(CASE_SECONDS):
            await asyncio.gather(*(cluster.start() for cluster in vars(clusters).values()))
        await asyncio.gather(run.others(drivers), *map(run.cases, drivers))
    finally:
        for name, cluster in vars(clusters).items():
            cluster.stop()
            for log in (data / name).glob("*.log"):
                (room / f"{name}-{log.name}").write_bytes(log.read_bytes())
    is_ok = run.passed > 0 and not run.failed
    print(f"\n{clusters.plain.kills + clusters.secure.kills} leaders killed; logs in {room}")
    print(f"test result: {'ok' if is_ok else 'FAILED'}. {run.passed} passed; {run.failed} failed")
    return is_ok


if __name__ == "__main__":
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    # In memory, since a busy disk can stall a server for longer than the ttls of the cases.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        sys.exit(not asyncio.run(main(Path(sys.argv[1]), sys.argv[2:], Path(folder))))
