"""One company, from end to end, with the manual's files and commands: `tests/ui/run company`.

Each lock has a holder and a waiting client while a server is replaced, and the token key rotated.
systemd, ssh, GitHub's runner and the issuers of the jobs' ID tokens are stand-ins.
"""

import json
import re
import shlex
import sys
import time
from pathlib import Path

from company_site import URL, CompanySite, example, quote
from containers import until
from hosts import outcome
from inventory import ROOT, prepare_namespaces
from office import Machine, actor

ANN = "testers+ann@acme.example"
DEPLOYMENT, DEVICE, SCHEDULER = "deploy/prod", "dev/1", "web/scheduler"
BURST = 50
BOOKING_GUIDE = "guides/book-an-environment"


class Company:
    """The people and jobs."""

    def __init__(self) -> None:
        self.site = CompanySite()
        self.office = self.site.office
        self.laptop = self.office.add_machine("laptop")
        # The holder, and then those who wait.
        self.queues: dict[str, list[Machine]] = {DEPLOYMENT: [], DEVICE: [], SCHEDULER: []}

    def _start_workflow(self) -> Machine:
        variables = json.loads((self.site.issuers.home / "github.json").read_text())
        run_id = str(len(self.office.machines("runner")) + 1)
        runner = self.office.add_machine("runner", GITHUB_RUN_ID=run_id, **variables)
        return runner.start(actor("runner", str(Path.cwd())))

    def _start_device_test(self) -> Machine:
        token = f"@{self.site.issuers.home}/gitlab.token"
        machine = self.office.add_machine("lab", TENURE_ENDPOINTS=URL, TENURE_ID_TOKEN=token)
        return machine.start(example("guides/device-pool", "Take any free device"))

    def _start_replica(self) -> Machine:
        login = quote("operate/sign-in", "`(tenure login --key-file .*?)`")
        setting = quote("operate/sign-in", "`(TENURE_API_KEY=@.*?)`")
        service = [sys.executable, "-B", str(Path("tests/packaging/shop_service.py").resolve())]
        pod = self.office.add_machine(
            "pod",
            PYTHONPATH=str(Path("adapters/clients/python/src").resolve()),
            TENURE_ENDPOINTS=URL,
            TENURE_ID_TOKEN=f"@{self.site.issuers.home}/pod.token",
        )
        sidecar = f"while sleep 5; do {login} || continue; done"
        return pod.start(f"{login}; {sidecar} & {setting} {shlex.join(service)}; kill $!")

    def add_job(self, lock: str) -> None:
        """Starts a job, and waits until it works or is in the queue."""
        job = {
            DEPLOYMENT: self._start_workflow,
            DEVICE: self._start_device_test,
            SCHEDULER: self._start_replica,
        }[lock]()
        queue = self.queues[lock]
        queue.append(job)
        queue[0].await_work()

        def has_queued() -> bool:
            time.sleep(0.5)  # between polls
            assert job is queue[0] or not job.has_file("working"), f"{lock} has two holders"
            return len(self.site.read(f"show {lock}")["waiters"]) == len(queue) - 1

        until(f"{job.home.name} has claimed {lock}", has_queued)

    def hand_over(self, lock: str) -> None:
        """Lets the holder finish, which fails if it has lost the lock."""
        queue = self.queues[lock]
        holder = queue.pop(0)
        holder.finish_work()
        if holder is self.laptop:
            self._start_as_ann(quote(BOOKING_GUIDE, "tenure release .*")).wait()
        if queue[:1] == [self.laptop]:
            [booking] = until("Ann's turn comes", lambda: self.site.read(f"show {lock}")["holders"])
            work = example(BOOKING_GUIDE, "Work within a booking")
            self._start_as_ann(f"export LOCK_NAME={lock} LOCK_FENCE={booking['fence']}\n{work}")
        if queue:
            queue[0].await_work()

    def book_in_dashboard(self) -> None:
        self._browse("book", f"{URL}/ui#/pools?labels=kind%3Dandroid")
        self.queues[DEVICE].append(self.laptop)

    def send_burst(self) -> None:
        """Leaves nginx with many idle connections to each server."""
        key = (self.queues[SCHEDULER][0].home / "KEY").read_text()
        claims = f"{URL}/v1/locks/{SCHEDULER}?ttl=5s&wait=2s&holder=[1-{BURST}]"
        answers = self.site.curl(key, "--parallel", "--parallel-immediate", "-X", "POST", claims)
        assert answers.count('"wait-timeout"') == BURST, answers

    def assert_has_valid_key(self, kind: str) -> None:
        """Shows that the search finds these machines' keys, and that they outlast the rotation."""
        assert 200 in map(self.site.status_for_key, self.office.stored_keys(kind)), kind

    def _browse(self, task: str, url: str) -> None:
        self.office.add_machine("browser").start(actor("browser", task, url)).wait()

    def _start_as_ann(self, script: str) -> Machine:
        self.laptop.start(quote("operate/sign-in", "`(tenure login https.*?)`") + " --no-browser")
        address = re.compile(r"(https://login\S+code_challenge\S+)\n")
        [url] = until("the login prints a URL", lambda: address.findall(self.laptop.output()))
        self._browse("login", url)
        self.laptop.wait()
        return self.laptop.start(script.replace("staging/1", DEVICE).replace(" ann", f" {ANN}"))


def people_and_jobs_sign_in_and_queue(company: Company) -> None:
    broken = example("guides/device-pool", "Skip a broken device")
    company.site.operate(f"LOCK_NAME=dev/2\n{broken}")
    for lock in company.queues:
        company.add_job(lock)
    for lock in company.queues:
        company.add_job(lock)
    company.book_in_dashboard()
    assert [company.site.read(f"show {it}")["holders"][0]["user"] for it in company.queues] == [
        "ci+acme/web",
        "gitlab+acme/api",
        "pods+system:serviceaccount:web:shop",
    ]


def their_server_vanishes_as_the_leader_and_is_replaced(company: Company) -> None:
    site = company.site
    name = site.busiest_server()
    [number] = re.findall(rf"(?m)^(\d+) .* {name}:", site.operate("tenure member ls"))
    site.operate(f"tenure member transfer {number}")
    company.send_burst()
    site.servers.pop(name).execute("ip link set eth0 down; kill -9 $(cat /run/tenure.pid)")
    site.add_machine("four")
    replace = quote("operate/servers", "`(tenure member replace) 3`")
    site.join("four", site.first_server().await_silence(f"{replace} {number} {ROOT}"))
    site.first_server().await_voters(3)
    site.play()
    for lock in company.queues:  # nginx still lists the lost server
        company.hand_over(lock)
        company.add_job(lock)
    site.list_servers_in_proxy()
    site.reload_proxy()


def the_token_key_is_rotated(company: Company) -> None:
    site, server = company.site, company.site.first_server()
    rotate = quote("operate/token-key", r"\$ (tenure token-key --rotate .*)")
    old_key = server.execute("cat /var/lib/tenure/token.key")

    def repeat() -> str:
        time.sleep(1)  # between polls
        code, output = outcome(server.start(rotate))
        assert code == 0 or "not finished" in output, output
        return output

    until("the old locks are listed", lambda: SCHEDULER in repeat())
    site.copy_ca_to_proxy()
    site.reload_proxy()
    for lock in company.queues:
        company.hand_over(lock)
        company.add_job(lock)
    until("the rotation ends", lambda: "rotation is finished" in repeat())
    new_key = server.execute("cat new-token.key")
    assert old_key.strip() not in new_key
    site.save_token_key(new_key)
    assert re.findall(r" changed=(\d+)", site.play()) == ["0"] * 3
    for each in site.servers.values():  # no connection from before the rotation remains
        each.execute("systemctl restart tenure")
        each.await_voters(3)
        assert each.execute("cat /var/lib/tenure/token.key") == new_key


def all_finish_and_no_two_have_held_one_lock(company: Company) -> None:
    office = company.office
    company.hand_over(DEVICE)
    company.book_in_dashboard()
    company.assert_has_valid_key("browser")
    for lock, kind in ((DEVICE, "laptop"), (DEPLOYMENT, "runner"), (SCHEDULER, "pod")):
        while company.queues[lock]:
            company.hand_over(lock)
        company.assert_has_valid_key(kind)
    runners, pods, tests, ann = (
        [it.home.name for it in office.machines(kind)]
        for kind in ("runner", "pod", "lab", "laptop")
    )
    assert office.holders(DEPLOYMENT) == runners
    assert office.holders(DEVICE) == tests[:2] + ann + tests[2:] + ann
    assert office.holders(SCHEDULER) == pods
    assert set(office.holders("web/cart")) == set(pods)


def no_stored_key_lasts(company: Company) -> None:
    site = company.site
    assert [user["api_keys"] for user in site.read("user ls")["users"]] == [[]] * 4
    keys = company.office.stored_keys()

    def have_expired() -> bool:
        time.sleep(1)  # between polls
        keys.difference_update([it for it in keys if site.status_for_key(it) == 401])
        return not keys

    until("all stored keys are refused", have_expired)


def main() -> None:
    prepare_namespaces()
    company = Company()
    steps = (
        people_and_jobs_sign_in_and_queue,
        their_server_vanishes_as_the_leader_and_is_replaced,
        the_token_key_is_rotated,
        all_finish_and_no_two_have_held_one_lock,
        no_stored_key_lasts,
    )
    try:
        for step in steps:
            step(company)
            print(f"test {step.__name__} ... ok", flush=True)
    except Exception:
        company.site.print_logs()
        raise
    print(f"test result: ok. {len(steps)} passed; 0 failed")


main()
