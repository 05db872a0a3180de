"""Checks what a bank's clients saw against the commits that a watch delivered."""
import bisect
import collections
import dataclasses


@dataclasses.dataclass
class Transfer:
    start_ts: int
    reads: dict = dataclasses.field(default_factory=dict)  # These are the balances in its snapshot.
    writes: dict = dataclasses.field(default_factory=dict)
    commit_ts: int | None = None  # It is set only if the commit was acknowledged.


def check(initial, events, transfers, final):
    """Yields the violations. `initial` and `final` are balances, and `events` come from `rutile watch --json --old`."""
    versions = {key: [(0, balance)] for key, balance in initial.items()}
    delivered, previous_ts = {}, 0
    for event in events:
        timestamp = int(event['timestamp'])
        if timestamp < previous_ts + bool(event['changes']):
            yield f'the watch delivered {timestamp} after {previous_ts}'
        previous_ts = timestamp
        writes = collections.defaultdict(dict)
        for change in event['changes']:
            if change['op'] != 'put' or int(change['old_value']) != versions[change['key']][-1][1]:
                yield f'the watch has missed a change before {change}'
                return
            versions[change['key']].append((timestamp, int(change['value'])))
            writes[int(change['start_timestamp'])][change['key']] = int(change['value'])
        delivered |= {start_ts: (timestamp, pairs) for start_ts, pairs in writes.items()}
        if sum(history[-1][1] for history in versions.values()) != sum(initial.values()):
            yield f'the total has changed at {timestamp}'
    for transfer in transfers:
        commit_ts, writes = delivered.pop(transfer.start_ts, (None, transfer.writes))
        if writes != transfer.writes or transfer.commit_ts not in (None, commit_ts):
            yield f'{transfer} was delivered at {commit_ts} with {writes}'
        for key, balance in transfer.reads.items():
            newer = bisect.bisect(versions[key], transfer.start_ts, key=lambda version: version[0])
            if versions[key][newer - 1][1] != balance:
                yield f'{transfer} did not read its snapshot of {key}'
    if delivered:
        yield f'no client has sent the transaction {min(delivered)}'
    if final != {key: history[-1][1] for key, history in versions.items()}:
        yield 'the final balances differ from those of the watch'
