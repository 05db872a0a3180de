"""Compares all keys of the cluster with those of its copies. Contents map each kind of keys to a list of rows."""
from workload import outside_node, succeed


def read(cluster, endpoints):
    raw = succeed(cluster, 'scan', '', '', '--format', 'hex', '--limit', '10000000', at=endpoints)
    transactional = succeed(cluster, 'txn', '--format', 'hex', stdin='scan\n', at=endpoints)
    return {'raw': raw.splitlines(), 'transactional': transactional.splitlines()}


def compare(name, found, expected):
    """Prints how many keys the copy `name` has, and returns how it differs."""
    print(f'{name}: ' + ', '.join(f'{len(rows)} {kind} keys' for kind, rows in found.items()), flush=True)
    problems = []
    for kind in expected:
        if found[kind] != expected[kind]:
            keys = sorted({bytes.fromhex(row.split('\t')[0]) for row in set(found[kind]) ^ set(expected[kind])})
            problems.append(f'{name}: {len(keys)} {kind} keys differ from the source, the first are {keys[:5]}')
    return problems


def check_restore(cluster, name, location, at, expected):
    """Verifies a location, restores its time `at` into a new node, and returns how that differs."""
    succeed(cluster, 'backup', 'verify', *location)
    target = outside_node(cluster, f'restored-{name}')
    try:
        target.start().await_serving()
        succeed(cluster, 'backup', 'restore', *location, '--at', at, at=target.address)
        return compare(target.name, read(cluster, target.address), expected)
    finally:
        target.kill()
