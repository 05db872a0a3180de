"""Tests raw keys and transactions through TiKV's Python client, unmodified, against the placement
endpoints in RUTILE_ENDPOINTS. It is an old version of the Rust client inside: of the errors of a scan
or a batch it sees those in the pairs only, and it connects to whoever GetMembers says leads.

With the argument `modes`, it runs only commit_and_read, which needs a region boundary at "modes/m".
"""

import functools
import os
import sys
import time
import traceback

from tikv_client import RawClient, TransactionClient

ENDPOINTS = os.environ["RUTILE_ENDPOINTS"].split(",")
TESTS = []


def test(function):
    TESTS.append(function)
    return function


def expect(got, want):
    if got != want:
        raise AssertionError(f"got {got!r}, want {want!r}")


def until_it_works(call):
    """Tries again while the cluster elects leaders: this client gives up soon."""
    for _ in range(50):
        try:
            return call()
        except Exception as error:  # All its errors are of this type.
            last = error
            time.sleep(0.1)
    raise last


def write(client, pairs):
    def attempt():
        transaction = client.begin()
        for key, value in pairs.items():
            transaction.put(key, value)
        transaction.commit()
    until_it_works(attempt)


@test
def raw_pairs():
    client = RawClient.connect(ENDPOINTS)
    until_it_works(lambda: client.put(b"py/a", b"1"))
    client.batch_put({b"py/b": b"2", b"py/c": bytes(range(256))})
    expect(client.get(b"py/a"), b"1")
    expect(client.get(b"py/none"), None)
    expect(dict(client.batch_get([b"py/a", b"py/c", b"py/none"])),
           {b"py/a": b"1", b"py/c": bytes(range(256))})
    expect(client.scan(b"py/", b"py0", 2), [(b"py/a", b"1"), (b"py/b", b"2")])
    expect(client.scan_keys(b"py/b", b"py/c", 10, include_end=True), [b"py/b", b"py/c"])
    client.delete(b"py/a")
    client.batch_delete([b"py/b"])
    expect(client.scan_keys(b"py/", b"py0", 1), [b"py/c"])
    client.delete_range(b"py/", b"py0")
    expect(client.get(b"py/c"), None)


@test
def transactions_see_their_snapshot():
    client = TransactionClient.connect(ENDPOINTS)
    write(client, {b"t/a": b"old", b"t/b": b"old"})
    before = client.begin()
    expect(before.get(b"t/a"), b"old")
    write(client, {b"t/a": b"new", b"t/c": b"new"})
    expect(before.get(b"t/c"), None)
    expect(dict(before.batch_get([b"t/a", b"t/b", b"t/c"])), {b"t/a": b"old", b"t/b": b"old"})
    expect(list(before.scan(b"t/", b"t0", 2)), [(b"t/a", b"old"), (b"t/b", b"old")])
    before.rollback()
    after = client.snapshot(client.current_timestamp(), pessimistic=False)
    expect(list(after.scan_keys(b"t/", b"t0", 3)), [b"t/a", b"t/b", b"t/c"])
    expect(after.get(b"t/a"), b"new")


@test
def who_comes_second_is_refused():
    client = TransactionClient.connect(ENDPOINTS)
    write(client, {b"w/a": b"0"})
    late = client.begin()
    late.get(b"w/a")
    write(client, {b"w/a": b"1"})
    late.put(b"w/a", b"2")
    try:
        late.commit()
    except Exception:  # All its errors are of this type.
        expect(client.snapshot(client.current_timestamp(), pessimistic=False).get(b"w/a"), b"1")
        return
    raise AssertionError("a commit over another one was taken")


@test
def locked_keys_are_ones_own():
    client = TransactionClient.connect(ENDPOINTS)
    write(client, {b"p/a": b"7"})
    transaction = client.begin(pessimistic=True)
    expect(transaction.get_for_update(b"p/a"), b"7")
    transaction.put(b"p/a", b"8")
    transaction.commit()
    expect(client.snapshot(client.current_timestamp(), pessimistic=False).get(b"p/a"), b"8")


def commit_and_read(name, pessimistic, below, above):
    """Commits so many values of 1 KiB on each side of the boundary. The client divides a prewrite at 16 KiB."""
    client = TransactionClient.connect(ENDPOINTS)
    keys = [f"modes/{side}/{name}/{i:02}".encode() for side, count in (("a", below), ("z", above))
            for i in range(count)]
    transaction = client.begin(pessimistic=pessimistic)
    for key in keys:
        transaction.put(key, key.rjust(1024))
    transaction.commit()
    snapshot = client.snapshot(client.current_timestamp(), pessimistic=False)
    expect([key for key in keys if snapshot.get(key) != key.rjust(1024)], [])


def mode_tests():
    for mode in ("optimistic", "pessimistic"):
        for shape, below, above in (("two_regions", 1, 1), ("large", 40, 0), ("large_in_two_regions", 40, 40)):
            name = f"{mode}_{shape}"
            yield name, functools.partial(commit_and_read, name, mode == "pessimistic", below, above)


def main():
    failed = 0
    for name, function in mode_tests() if sys.argv[1:] == ["modes"] else [(one.__name__, one) for one in TESTS]:
        try:
            function()
            print("--- PASS:", name, flush=True)
        except Exception:
            failed += 1
            traceback.print_exc()
            print("--- FAIL:", name, flush=True)
    os._exit(1 if failed else 0)  # A thread of the client can crash while the interpreter shuts down.


if __name__ == "__main__":
    main()
