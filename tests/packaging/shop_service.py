"""The Python service of company.py. One replica schedules, and all compete for a cart."""

import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tenure

client = tenure.Client()


def schedule() -> None:
    with client.lock("web/scheduler") as lock:
        variables = dict(os.environ, LOCK_NAME=lock.name)
        subprocess.run(["./test.sh", str(lock.fence)], env=variables, check=True)


def check_out() -> None:
    journal = Path(os.environ["JOURNALS"], "web/cart")
    with client.lock("web/cart") as lock, journal.open("a") as file:
        print("begin", lock.fence, Path.home().name, file=file, flush=True)
        time.sleep(0.2)  # the work
        print("end", lock.fence, Path.home().name, file=file, flush=True)


with ThreadPoolExecutor() as threads:
    scheduler = threads.submit(schedule)
    while not scheduler.done():
        check_out()
    scheduler.result()
