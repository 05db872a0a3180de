"""Rounds of faults for a cluster of five nodes. Each fault is a function that returns the function that ends it."""
import json
import shutil
import signal
import time

from nodes import STATUS_PORT, both_ways, sh

HEALTHY_WITHIN_SECONDS = 240
SCRUBBED_WITHIN_SECONDS = 900  # A node that has restarted scrubs 4 MiB per second, and less under load.
NOT_SCRUBBED = 'a node has not scrubbed its data yet'
MAX_FAULT_SECONDS = 30  # Some faults outlast a short --replace-after-seconds.
MAX_FAULTY_NODES = 2


def kill(node, _):
    node.kill()
    return node.start


def pause(node, _):
    node.send(signal.SIGSTOP)
    return lambda: node.send(signal.SIGCONT)


def partition(node, chance):
    others = chance.sample([name for name in node.net.names if name != node.name], chance.choice((1, 2, 4, 4)))
    links = both_ways(node.name, others)
    links = chance.choice((links, links, links[:len(others)], links[len(others):]))
    node.net.cut(links)
    return lambda: node.net.heal(links)


def stall_log(node, _):
    node.halt_log_writer()
    return node.resume_log_writer


def fill_disk(node, _):
    node.fill_disk()
    return node.empty_disk


def wipe(node, _):
    node.kill()
    shutil.rmtree(node.disk / 'data')
    return node.start


def flip_bytes(node, chance):
    """A clean stop flushes the memtables, so the newest SSTs hold keys of many regions."""
    node.was_stopped = True
    node.send(signal.SIGTERM)
    node.process.wait(timeout=120)
    while_running = chance.random() < 0.5
    if while_running:
        node.start()
        time.sleep(1)
    tables = sorted((node.disk / 'data/kv').glob('*.sst'))
    for table in chance.sample(tables, min(2, len(tables))):
        try:
            with open(table, 'r+b') as file:
                offset = chance.randrange(table.stat().st_size)
                file.seek(offset)
                byte = file.read(1)[0]
                file.seek(offset)
                file.write(bytes([byte ^ 0x10]))
            print(f'          {table.name} at offset {offset}', flush=True)
        except FileNotFoundError:
            pass  # A compaction has replaced it.
    return (lambda: None) if while_running else node.start


TRANSIENT = (kill, pause, partition, stall_log, fill_disk)
DESTRUCTIVE = (wipe, flip_bytes)


def ask(cluster, *words):
    return sh(cluster.binary, *words, '--endpoint', cluster.net.endpoints(), '--timeout-ms', '3000', check=False)


def is_scrubbed_and_healthy(cluster):
    """Health cannot account for damage that the scrub has not reached yet."""
    status = ask(cluster, 'status', '--json')
    return status.returncode == 0 and all(node['status'] and node['status']['engine']['scrub_passes']
                                          for node in json.loads(status.stdout)['nodes'])


def why_not_well(cluster):
    """Returns an empty string if all five nodes serve, and are healthy, ready and scrubbed."""
    listed = ask(cluster, 'node', 'list', '--json')
    if listed.returncode != 0 or ask(cluster, 'status').returncode != 0:
        return 'it is not healthy:\n' + ask(cluster, 'node', 'list').stdout + ask(cluster, 'status').stderr
    states = [node['state'] for node in json.loads(listed.stdout)['nodes']]
    if states != ['serving'] * len(cluster.net.names):
        return f'its nodes are {states}'
    for name in cluster.net.names:
        url = f'http://{cluster.net.address(name)}:{STATUS_PORT}/readyz'
        if sh('curl', '-sf', '--noproxy', '*', '-m', '5', url, check=False).returncode != 0:
            return f'{name} is not ready'
    return '' if is_scrubbed_and_healthy(cluster) else NOT_SCRUBBED


def await_well(cluster, after):
    """The scrub may find damage, so the time to heal counts from when the cluster was last healthy."""
    begin = healthy_at = time.monotonic()
    while why := why_not_well(cluster):
        now = time.monotonic()
        if why == NOT_SCRUBBED:
            healthy_at = now
        if cluster.dead() or now - healthy_at > HEALTHY_WITHIN_SECONDS or now - begin > SCRUBBED_WITHIN_SECONDS:
            return [f'{now - begin:.0f} s after {after}, {why}']
        time.sleep(1)
    print(f'healthy and scrubbed {time.monotonic() - begin:.0f} s after {after}', flush=True)
    return []


def play_round(cluster, chance, counts, clock, allows=lambda kind, name: True):
    """Injects one or two faults at once, the least used kinds first, and takes them back."""
    kinds = TRANSIENT + DESTRUCTIVE if is_scrubbed_and_healthy(cluster) else TRANSIENT
    ends = []
    for name in chance.sample(cluster.net.names, chance.randint(1, MAX_FAULTY_NODES)):
        allowed = [kind for kind in kinds if allows(kind, name)]
        kind = min(chance.sample(allowed, len(allowed)), key=lambda kind: counts[kind.__name__])
        counts[kind.__name__] += 1
        seconds = min(MAX_FAULT_SECONDS, 1 + chance.expovariate(1 / 8))
        print(f'{clock():6.1f} s  {kind.__name__} {name} for {seconds:.1f} s', flush=True)
        end = kind(cluster.nodes[name], chance)
        ends.append((clock() + seconds, name, end))
        kinds = TRANSIENT  # Two nodes that lose data at once can take a majority with them.
    for when, _, end in sorted(ends):
        time.sleep(max(0.0, when - clock()))
        end()
    time.sleep(chance.uniform(2, 15))
