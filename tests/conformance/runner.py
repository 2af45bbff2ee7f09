"""Runs the cases with each driver, and the other checks of the clients. `run` prepares it."""

import asyncio
import contextlib
import json
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path

import java_manual
import sites
from cases import ALONE, CASES, HEAVY, NEEDS, SLOW, TIMED, Case, check_loss, tls_choices
from cluster import Cluster
from program import ENVIRONMENT, Program, installed
from results import Result
from scene import Clusters, Driver, Refused, Scene, Unsafe

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PYTHON = ROOT / "adapters/clients/python"
NODE = ROOT / "adapters/clients/node"
MANUAL = (ROOT / "README.md", ROOT / "docs/use/clients.md")
GUIDES = tuple(ROOT.glob("docs/guides/*.md"))
# A folder for each release that has these clients, with programs that were written for them.
PROGRAMS = ROOT / "tests/released/programs"
RELEASES = ROOT / "tests/released/releases.txt"
# The clients of this release turn a wait of 10 ms into none if they are preempted for that long.
NEEDS_IDLE_MACHINE = "67d7e9d2"
# These only end a test that hangs. The first is below the ttl `LONG` of the cases.
CASE_SECONDS = 150
CHECK_SECONDS = 300
CASES_AT_ONCE = 40
HEAVY_CASES_AT_ONCE = 6
# A site takes about a quarter of a core.
SITES_AT_ONCE = 5
# The factors of the ttls in the rounds of the cases.
PACES = (1, 2, 5)
# A driver's name, a case, and whether it uses TLS.
Play = tuple[str, Case, bool]
# Runs the program of a release, with the folder of a released client or with none.
RunProgram = Callable[[str, Path | None], Awaitable[None]]


class Again(Exception):
    """A case is played again in the next round."""


def title_of(driver: str, case: Case, tls: bool) -> str:
    return f"{driver}::{case.__name__}{'::tls' if tls else ''}"


async def start(*clusters: Cluster) -> None:
    async with asyncio.timeout(CASE_SECONDS):
        await asyncio.gather(*(cluster.start() for cluster in clusters))


def may_be_slowness(case: Case, error: Exception) -> bool:
    if isinstance(error, Refused) and error.code == "unavailable":
        return True
    return case in TIMED and not isinstance(error, Unsafe)


def check_prints(example: str, said: str) -> None:
    for text in re.findall("prints: (.*)", example):
        assert re.search(re.escape(text).replace("…", ".+"), said), f"{example}\n{said}"


async def a_late_holder_is_never_excused() -> None:
    for lost in ({"trusted": 1.0, "untold": 2.1}, {"trusted": 2.1, "untold": 2.1}):
        try:
            check_loss(lost, deadline=2.0)
        except AssertionError as error:
            assert not any(may_be_slowness(case, error) for case in CASES), lost
        else:
            raise AssertionError(f"{lost} passes")


class Run:
    """The results so far."""

    def __init__(self, room: Path, clusters: Clusters) -> None:
        self.room, self.clusters = room, clusters
        self.clients = installed(room)
        self.passed = self.failed = self.repeated = 0
        self.idle_tests: list[Callable[[], Awaitable[None]]] = []
        self._only = os.environ.get("ONLY", "")

    async def test(self, name: str, body: Callable[[], Awaitable[object]]) -> None:
        if not re.search(self._only, name):
            return
        began = time.monotonic()
        try:
            async with asyncio.timeout(CHECK_SECONDS):
                await body()
        except Again as again:
            self.repeated += 1
            assert again.__cause__
            line = traceback.extract_tb(again.__cause__.__traceback__)[1].lineno
            print(f"test {name} ... again later (line {line}: {again.__cause__!r})", flush=True)
        except Exception:
            self.failed += 1
            print(f"test {name} ... FAILED\n{traceback.format_exc()}", flush=True)
        else:
            self.passed += 1
            print(f"test {name} ... ok <{time.monotonic() - began:.1f}s>", flush=True)

    async def test_if_changed(
        self, name: str, body: Callable[[], Awaitable[object]], *pages: Path
    ) -> None:
        """For a test that depends only on its package, the program, the suite and these pages."""

        async def run_or_reuse() -> None:
            result = Result(self.room, name, sorted(pages))
            if result.is_reusable():
                print(f"note: reused the result of {name}, whose inputs are unchanged")
                return
            result.forget()
            await body()
            result.note_success()

        await self.test(name, run_or_reuse)

    def skips(self, need: str, name: str) -> bool:
        """Whether `TENURE_SKIP` has what this test needs. If so, reports it as skipped."""
        if need not in os.environ.get("TENURE_SKIP", "").split(","):
            return False
        print(f"SKIPPED ({need}): {name}", flush=True)
        self.passed += 1  # as cargo counts it
        return True

    def plays(self, cases: list[Case], names: list[str]) -> list[Play]:
        """Those that `ONLY` chooses."""
        clients = self.clients
        plays = [
            (name, case, tls)
            for case in cases
            for name in names
            for tls in tls_choices(case, clients[name], list(clients).index(name))
        ]
        return [
            play
            for play in plays
            if re.search(self._only, title := title_of(*play))
            and not any(self.skips(need, title) for need in NEEDS.get(play[1], ()))
        ]

    async def cases(self, plays: list[Play], at_once: int = CASES_AT_ONCE) -> None:
        """Plays the cases, and then, when the machine has less to do, those that were too slow."""
        clients = self.clients
        async with contextlib.AsyncExitStack() as ending:
            drivers = {}
            for name in dict.fromkeys(name for name, _, _ in plays):
                drivers[name] = await Driver.start(clients[name], self.clusters.calm)
                ending.push_async_callback(self.stop, drivers[name])
            left = plays.copy()

            async def play(name: str, case: Case, tls: bool, pace: int) -> None:
                scene = Scene(self.clusters, drivers[name], tls, pace)
                ending.callback(scene.close_ports)
                try:
                    async with asyncio.timeout(CASE_SECONDS):
                        await case(scene)
                except Exception as error:
                    if pace == PACES[-1] or not may_be_slowness(case, error):
                        raise
                    left.append((name, case, tls))
                    raise Again from error
                finally:
                    await scene.close()

            async def work(waiting: Iterator[Play], pace: int) -> None:
                for name, case, tls in waiting:
                    await self.test(title_of(name, case, tls), partial(play, name, case, tls, pace))

            for pace in PACES:
                waiting = iter(left.copy())
                left.clear()
                await asyncio.gather(*(work(waiting, pace) for _ in range(at_once)))

    async def stop(self, driver: Driver) -> None:
        await driver.program.stop()
        with open(self.room / f"{driver.name}.log", "a") as log:
            log.write(driver.program.errors)

    async def sites(self, drivers: list[str]) -> None:
        """Plays each scenario in namespaces of its own, with all its clients at once."""
        names = [*drivers, sites.COMMAND_LINE] if "rust" in drivers else drivers
        seats = asyncio.Semaphore(SITES_AT_ONCE)

        async def play(scenario: str) -> None:
            chosen = [
                name
                for name in sites.clients_of(scenario, names)
                if re.search(self._only, title := f"{name}::site::{scenario}")
                and not any(self.skips(need, title) for need in sites.needs_of(scenario))
            ]
            if not chosen:
                return
            async with seats:
                failures = asyncio.create_task(sites.play(scenario, chosen, self.room))

                async def passes(name: str) -> None:
                    failure = (await failures)[name]
                    assert not failure, failure

                tests = (
                    self.test(f"{name}::site::{scenario}", partial(passes, name)) for name in chosen
                )
                await asyncio.gather(*tests)

        await asyncio.gather(*map(play, sites.chosen()))

    async def output(self, *command: str | Path, input: str = "", **variables: str) -> str:
        """Runs a program, which must succeed, with the address of the calm server."""
        pipe = asyncio.subprocess.PIPE
        place = {"TENURE_URLS": self.clusters.calm.urls[0]}
        process = await asyncio.create_subprocess_exec(
            *command, stdin=pipe, stdout=pipe, stderr=pipe, env=ENVIRONMENT | place | variables
        )
        try:
            said, errors = await process.communicate(input.encode())
        finally:
            if process.returncode is None:
                process.kill()
        assert process.returncode == 0, said.decode() + errors.decode()
        return said.decode()

    async def is_generated(self, file: Path, *generator: str | Path) -> None:
        document = json.dumps(await self.clusters.calm.ask("GET /openapi.json"))
        is_fresh = await self.output(*generator, input=document) == file.read_text()
        assert is_fresh, f"{file} is not what {Path(generator[-1]).name} makes of /openapi.json"

    async def examples(self, language: str, *pages: Path) -> None:
        """Runs each example of these pages. Its comments `prints: TEXT` tell what it prints."""
        manual = "".join(page.read_text() for page in pages)
        blocks = re.findall(f"```{language}\n(.*?)```", manual, re.S)
        assert blocks
        program, file = sys.executable, self.room / "example.py"
        if language == "js":
            program, file = "node", self.room / "node/example.mjs"
        for block in blocks:
            file.write_text(block)
            check_prints(block, await self.output(program, file))

    def released_client(self, commit: str, language: str) -> Path:
        """Takes a client of a release out of the git history. Returns its folder."""
        folder = self.room / "released" / commit / language
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        tree = f"{commit}:adapters/clients/{language}"
        archive = subprocess.check_output(["git", "archive", tree], cwd=ROOT)
        subprocess.run(["tar", "-x"], input=archive, cwd=folder, check=True)
        return folder

    async def python_program(self, commit: str, client: Path | None) -> None:
        """Runs the program of a release, with a released client or with the installed one."""
        path = str(client / "src") if client else ""
        said = await self.output(sys.executable, PROGRAMS / commit / "program.py", PYTHONPATH=path)
        assert said.startswith(path or sys.prefix), f"it used the client in {said}"

    async def node_program(self, commit: str, client: Path | None) -> None:
        """Like `python_program`. `install-node` compiled it with the installed types."""
        program = self.room / f"node/tools/test/program-{commit}.js"
        if client:  # inside of a package, its own name means that package
            program = Path(shutil.copy(program, client))
        await self.output("node", program)

    async def programs(self, language: str, run: RunProgram) -> None:
        """Runs each program with the installed client, and with each released one that it fits."""
        commits = [row.split()[0] for row in RELEASES.read_text().splitlines() if row[0] != "#"]
        written: list[str] = []
        tests = []
        for commit in (commit for commit in commits if (PROGRAMS / commit).exists()):
            written.append(commit)
            tests.append(self.test(f"{language}::program_of_{commit}", partial(run, commit, None)))
            if self.skips("releases", f"{language}::client_of_{commit}"):
                continue
            client = self.released_client(commit, language)
            for program in written:
                name = f"{language}::client_of_{commit}::program_of_{program}"
                test = partial(self.test, name, partial(run, program, client))
                if commit == NEEDS_IDLE_MACHINE:
                    self.idle_tests.append(test)
                else:
                    tests.append(test())
        await asyncio.gather(*tests)  # they mostly wait for a lease to end

    async def installed_tests(self, language: str) -> None:
        """Runs the tests that `install-LANGUAGE` has compiled."""
        scripts = sorted((self.room / language / "tests").iterdir())
        assert scripts
        for script in scripts:
            name = f"{language}::{script.name}"
            if not (script.name.startswith("client_of") and self.skips("releases", name)):
                test = self.test_if_changed if script.name.startswith("own_tests") else self.test
                await test(name, partial(self.output, script))

    async def python_checks(self) -> None:
        types, generator = PYTHON / "src/tenure/_schema.py", PYTHON / "generate.py"
        await self.test(
            "python::types", lambda: self.is_generated(types, sys.executable, generator)
        )
        await self.test_if_changed(
            "python::own_tests",
            lambda: self.output(sys.executable, PYTHON / "tests/test_client.py"),
        )
        await self.test("python::examples", lambda: self.examples("python", *MANUAL))
        await self.test("python::readme", lambda: self.examples("python", PYTHON / "README.md"))
        await self.programs("python", self.python_program)

    async def node_checks(self) -> None:
        types, generator = NODE / "src/openapi.ts", self.room / "node/tools/scripts/types.mjs"
        tests = sorted((self.room / "node/tools/test").glob("*.test.js"))
        assert tests
        await self.test("node::types", lambda: self.is_generated(types, "node", generator))
        own = ["node", "--test", "--test-force-exit"]  # a failed test may still hold a lock
        await self.test_if_changed("node::own_tests", lambda: self.output(*own, *tests))
        await self.test("node::examples", lambda: self.examples("js", *MANUAL))
        await self.test("node::readme", lambda: self.examples("js", NODE / "README.md"))
        await self.programs("node", self.node_program)
        for name, file in (("github_action", "action.test.mjs"), ("lost_locks", "losses.test.mjs")):
            await self.test_if_changed(f"node::{name}", partial(self.github_action, file), *GUIDES)

    async def github_action(self, tests: str) -> None:
        """It runs in the clone, as on a runner, and changes the users of a server of its own."""
        with tempfile.TemporaryDirectory() as folder:
            cluster = Cluster(Path(folder), 1, tls=True)
            try:
                await cluster.start()
                assert cluster.admin_key
                await self.output(
                    *("node", "--test", "--test-force-exit", NODE / "action/test" / tests),
                    ACTION_SERVER=f"127.0.0.1:{cluster.ports[0] + 1}",
                    ACTION_ADMIN_KEY=cluster.admin_key,
                )
            finally:
                cluster.stop()

    async def java_checks(self) -> None:
        """The examples get only an address and a key."""
        cluster = self.clusters.calm_secure
        assert cluster.admin_key
        variables = {"TENURE_URLS": cluster.urls[0], "TENURE_API_KEY": cluster.admin_key}
        java = self.room / "java/run"

        async def example(file: str, main: str) -> None:
            check_prints(java_manual.sources()[file], await self.output(java, main, **variables))

        async def spring_job_runs_once() -> None:
            async with contextlib.AsyncExitStack() as ending:
                for expected in ("reporting under fence", "another instance"):
                    instance = await Program.start([java, "SpringInstance"], variables)
                    ending.push_async_callback(instance.stop)
                    assert (await instance.line()).startswith(expected)
                    await instance.succeeds()

        await self.test("java::first_program", partial(example, "Deploy.java", "Deploy"))
        await self.test("java::kotlin", partial(example, "Deploy.kt", "DeployKt"))
        await self.test("java::readme", partial(example, "Fragments.java", "Fragments"))
        await self.test("java::spring_job_runs_once", spring_job_runs_once)


async def main(room: Path, drivers: list[str], data: Path) -> bool:
    task = asyncio.current_task()
    assert task
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    clusters = Clusters(
        plain=Cluster(data / "plain", 3),
        secure=Cluster(data / "secure", 3, tls=True),
        calm=Cluster(data / "calm", 1),
        calm_secure=Cluster(data / "calm_secure", 1, tls=True),
    )
    run = Run(room, clusters)
    for log in room.glob("*.log"):
        log.unlink()
    for name in ("go", "java"):
        if name in drivers and run.skips(name, f"the {name.title()} client"):
            drivers.remove(name)
    try:
        await start(clusters.calm, clusters.calm_secure)
        checks = [run.node_checks()] if "node" in drivers else []
        checks += [run.python_checks()] if any("python" in name for name in drivers) else []
        checks += [run.installed_tests("go")] if "go" in drivers else []
        checks += [run.java_checks(), run.installed_tests("java")] if "java" in drivers else []
        checks += [run.test("runner::late_holders", a_late_holder_is_never_excused)]
        await asyncio.gather(*checks)  # first, since they need the processor and the cases time
        for test in run.idle_tests:
            await test()
        usual = [case for case in CASES if case not in SLOW + HEAVY + ALONE]
        if plays := run.plays(usual, drivers):
            await start(clusters.plain, clusters.secure)
            await run.cases(plays)
            for cluster in (clusters.plain, clusters.secure):
                cluster.stop()  # even idle servers take processor time
        await run.cases(run.plays(SLOW, drivers))
        await run.cases(run.plays(HEAVY, drivers), HEAVY_CASES_AT_ONCE)
        if os.environ.get("CROWDS") or os.environ.get("ONLY"):
            await run.cases(run.plays(ALONE, drivers), at_once=1)
        await run.sites(drivers)  # alone, since servers without processor time lose their quorum
    finally:
        for name, cluster in vars(clusters).items():
            cluster.stop()
            for log in (data / name).glob("*.log"):
                (room / f"{name}-{log.name}").write_bytes(log.read_bytes())
    is_ok = run.passed > 0 and not run.failed
    print(f"\n{clusters.plain.kills + clusters.secure.kills} leaders killed; logs in {room}")
    print(f"note: {run.repeated} cases were repeated with longer ttls")
    print(f"test result: {'ok' if is_ok else 'FAILED'}. {run.passed} passed; {run.failed} failed")
    return is_ok


if __name__ == "__main__":
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    # In memory, since a busy disk can stall a server for longer than the ttls of the cases.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        sys.exit(not asyncio.run(main(Path(sys.argv[1]), sys.argv[2:], Path(folder))))
