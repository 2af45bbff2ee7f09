import tenure.testing

tenure.testing.isolate()


def test_takes_a_lock(tenure_server: str) -> None:
    with tenure.Client().lock("trial", ttl="30s") as lock:
        assert lock.fence > 0
