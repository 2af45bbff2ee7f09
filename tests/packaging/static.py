"""Runs the static program, as server and client, in a root directory without a C library."""

import os
import shutil
import socket
import struct
import subprocess
import threading

from containers import PATIENCE_S, folder, run, status, until

ADDRESS = "10.42.0.1"


def answer_queries(server: socket.socket) -> None:
    """A DNS server that knows only the IPv4 address of locks.test (RFC 1035, section 4.1)."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12:]
        is_known = question == b"\5locks\4test\0\0\1\0\1"
        header = query[:2] + struct.pack("!5H", 0x8180, 1, is_known, 0, 0)
        record = struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(ADDRESS)
        server.sendto(header + question + (record if is_known else b""), client)


def main() -> None:
    assert os.environ["NAMESPACES"], "this test needs root, and a kernel that allows namespaces"
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", ADDRESS, "dev", "lo")
    dns = socket.socket(type=socket.SOCK_DGRAM)
    dns.bind((ADDRESS, 53))
    threading.Thread(target=answer_queries, args=[dns], daemon=True).start()

    root = folder()
    for name in ("dev", "etc", "proc"):
        (root / name).mkdir()
    (root / "dev/null").touch()
    run("mount", "--bind", "/dev/null", root / "dev/null")
    run("mount", "-t", "proc", "proc", root / "proc")
    (root / "etc/resolv.conf").write_text(f"nameserver {ADDRESS}\nsearch test\n")
    (root / "etc/hosts").write_text(f"{ADDRESS} listed.test\n")
    shutil.copy(os.environ["TENURE"], root / "tenure")
    tenure = ["chroot", str(root), "/tenure"]
    version = run(*tenure, "--version")

    serve = f"serve --bootstrap --listen {ADDRESS}:17700 --advertise locks.test --data /data"
    subprocess.Popen([*tenure, *serve.split()])  # it ends with the namespaces
    until("it is ready", lambda: status(f"https://{ADDRESS}:17700/readyz") == 200)
    key = run(*tenure, "user", "add", "job", "--allow", "lock *", "--root", "/data").strip()
    endpoints = ("locks.test:17701", "locks:17701", "listed.test:17701", "https://locks.test:17700")
    for endpoint in endpoints:
        variables = os.environ | {"TENURE_ENDPOINTS": endpoint, "TENURE_API_KEY": key}
        lock = f"lock deploy --patience {PATIENCE_S}s -- /tenure --version"
        assert run(*tenure, *lock.split(), env=variables) == version
        print(f"test a lock over TLS at {endpoint} ... ok", flush=True)

    script = root / "without-interpreter"  # it runs without chroot, since it needs a shell
    script.write_text('echo "$LOCK_NAME" "$1"')
    script.chmod(0o755)
    variables |= {"TENURE_ENDPOINTS": f"{ADDRESS}:17701", "PATH": str(root)}
    for name in (str(script), script.name):
        assert run(root / "tenure", "lock", "a", "--", name, "b  *", env=variables) == "a b  *\n"
    print("test a script without #! runs, as with glibc ... ok")
    print(f"test result: ok. {len(endpoints) + 1} passed; 0 failed")


main()
