"""Restores and imports that are large enough to be ingested as SSTs."""
import pathlib
import random
import signal
import subprocess

import harness
import releases
import wire
from features import without
from harness import NEWEST_VERSION, ClusterTest, endpoints, free_port, page, run, wait_until
from streams import Connection, framed
from wire import message

# Transactional values of up to 255 bytes are stored in their write records.
SIZES = (127, 128, 255, 256, 4000)


def pairs(prefix, count):
    chance = random.Random(prefix)
    return [(f'{prefix}{i:05}', chance.randbytes(2000).hex()[:SIZES[i % len(SIZES)]]) for i in range(count)]


def lines(rows):
    return ''.join(f'{key}\t{value}\n' for key, value in rows)


def staged_files(node):
    return list(pathlib.Path(node.directory).glob('ingest/*'))


class IngestionTest(ClusterTest):
    def start(self, nodes, version=NEWEST_VERSION):
        self.status_ports = {node.name: free_port() for node in nodes}
        for node in nodes:
            node.flags += ('--status-listen', f'127.0.0.1:{self.status_ports[node.name]}')
            node.start()
        for node in nodes:
            wait_until('the cluster version', lambda: (node.status() or {}).get('cluster_version') == version)
        return nodes

    def ingestions(self, *nodes):
        return sum(int(line.split()[-1]) for node in nodes
                   for line in page(self.status_ports[node.name], '/metrics').decode().splitlines()
                   if line.startswith('rutile_import_ingestions_total'))

    def txn_keys(self, at):
        return self.assert_ok(run('txn', at=at, stdin='scan\n')).stdout


class Restores(IngestionTest):
    def back_up(self, raw_count=1500, txn_count=1500):
        self.folder = self.path('backups')
        self.raw, self.txn = pairs('raw', raw_count), pairs('txn', txn_count)
        source = self.serving('source')
        self.assert_ok(run('batch-put', '-', '--timeout', '100s', at=source.address, stdin=lines(self.raw)))
        self.assert_ok(run('put', 'raw', 'brief', '--ttl', '100000', at=source.address))
        puts = ''.join(f'put {key} {value}\n' for key, value in self.txn)
        self.assert_ok(run('txn', at=source.address, stdin=f'begin\n{puts}commit\n'))
        self.assert_ok(run('backup', 'create', self.folder, '--file-bytes', '1000000', at=source.address))
        source.kill()

    def restore(self, at, *flags):
        return run('backup', 'restore', self.folder, *flags, at=at)

    def assert_restored(self, at):
        self.assert_ok(run('scan', 'raw0', 'rax', '--limit', '100000', at=at), lines(self.raw))
        ttl = self.assert_ok(run('scan', 'raw', 'raw0', '--ttl', at=at)).stdout.split()[-1]
        self.assertTrue(0 < int(ttl) <= 100000)
        self.assertEqual(self.txn_keys(at), lines(self.txn))

    def test_raw_and_transactional_keys_are_ingested_and_survive_a_kill(self):
        self.back_up()
        node, = self.start([self.node('target')])
        self.assert_ok(self.restore(node.address, '--keys', 'raw'))
        raw_ingestions = self.ingestions(node)
        self.assertGreater(raw_ingestions, 0)
        self.assert_ok(self.restore(node.address, '--keys', 'txn'))
        self.assertGreater(self.ingestions(node), raw_ingestions)
        self.assertEqual(staged_files(node), [])
        node.kill()
        node.start().await_listening()
        self.assert_restored(node.address)

    @without('tiny-regions')  # Regions that small get ordinary writes.
    def test_a_restore_outlives_a_killed_node_and_every_replica_has_its_keys(self):
        self.back_up(raw_count=10000)
        nodes = self.start(self.cluster())
        at = endpoints(nodes)
        restore = subprocess.Popen(
            harness.command('backup', 'restore', self.folder, '--endpoint', at, '--jobs', '1', '--rate-mib', '3'),
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(restore.kill)
        wait_until('an ingestion', lambda: self.ingestions(*nodes) > 1)
        restore.send_signal(signal.SIGSTOP)  # It must not finish before the kill.
        leader = max(nodes, key=self.ingestions)
        leader.kill()
        restore.send_signal(signal.SIGCONT)
        leader.start().await_listening()
        output = restore.communicate(timeout=harness.PATIENCE_SECONDS)[0]
        self.assertEqual(restore.returncode, 0, output)
        wait_until('a healthy cluster', lambda: run('status', at=at).returncode == 0)
        for node in nodes:
            self.assertNotIn('rebuilding the replica', node.output())
            node.kill()
            self.assert_restored(at)
            node.start().await_listening()

    def test_ordinary_writes_are_used_below_cluster_version_6_and_report_a_value_that_is_too_large(self):
        self.back_up()
        node, = self.start([self.node('held', '--cluster-version', '5')], version=5)
        self.assert_ok(self.restore(node.address))
        self.assertEqual(self.ingestions(node), 0)
        self.assert_restored(node.address)

        node, = self.start([self.node('strict', '--max-value-bytes', '2048')])
        for keys in ('raw', 'txn'):
            self.assertIn('max-value-bytes', self.restore(node.address, '--keys', keys).stderr)
        self.assertEqual((self.ingestions(node), staged_files(node)), (0, []))

    def test_a_log_backup_of_the_target_gets_the_restored_transactions(self):
        self.back_up()
        node, = self.start([self.node('target')])
        later = self.path('later')
        self.assert_ok(run('backup', 'create', later, at=node.address))
        self.assert_ok(run('backup', 'archive', later, '--once', at=node.address))
        self.assert_ok(self.restore(node.address, '--keys', 'txn'))
        self.assertEqual(self.ingestions(node), 0)
        self.assertEqual(self.txn_keys(node.address), lines(self.txn))

    def test_the_last_release_restores_into_this_one_and_the_reverse(self):
        self.back_up()
        released = releases.binary()
        old = self.node('old')
        old.program = released
        self.assert_ok(self.restore(old.start().await_listening().address))
        self.assert_restored(old.address)
        new = self.serving('new').address
        subprocess.run([released, 'backup', 'restore', self.folder, '--endpoint', new], check=True, capture_output=True)
        self.assert_restored(new)


@without('keyspaces', 'tiny-regions')  # Requests have keys without a prefix, and name the first region.
class Imports(IngestionTest):
    """Makes the calls of TiDB."""
    META = message((1, b'uuid'), (6, 2))

    def write(self, node, rows):
        """Sends batches of 20 pairs, and one that exceeds the size at which the server splits a message."""
        batches = [rows[:1500]] + [rows[i:i + 20] for i in range(1500, len(rows), 20)]
        requests = [message((1, self.META))] + [
            message((2, message((1, 7), *((2, message((1, key.encode()), (2, value.encode()))) for key, value in one))))
            for one in batches]
        with Connection(node.address) as connection:
            stream = connection.begin('/import_sstpb.ImportSST/Write', b''.join(map(framed, requests)))
            self.assertEqual(connection.reply(stream).status, 0)

    def ingest(self, nodes):
        """Returns the errors of all nodes. That of a leader which has succeeded is empty."""
        request = message((1, message((1, 2))), (2, self.META))
        return [wire.call(node.address, '/import_sstpb.ImportSST/MultiIngest', request) for node in nodes]

    def test_an_import_needs_every_replica_and_survives_a_kill_of_all(self):
        rows = pairs('row', 8000)
        nodes = self.start(self.cluster())
        at = endpoints(nodes)
        for node in nodes:
            self.write(node, rows)
        self.assertEqual(len(staged_files(nodes[0])), 2)
        nodes[0].kill()
        nodes[0].start().await_listening()
        self.assertEqual(staged_files(nodes[0]), [])
        wait_until('a refusal', lambda: any(b'write it again' in error for error in self.ingest(nodes)))
        self.assertEqual(self.txn_keys(at), '')

        self.write(nodes[0], rows)
        wait_until('the ingestion', lambda: not all(self.ingest(nodes)))
        for node in nodes:
            node.kill()
        for node in nodes:
            node.start().await_listening()
        self.assertEqual(self.txn_keys(at), lines(rows))
        wait_until('a healthy cluster', lambda: run('status', at=at).returncode == 0)
        self.assertFalse(any('rebuilding the replica' in node.output() for node in nodes))
