"""BACKUP and RESTORE while nodes are killed and regions split, merge and move."""
import collections
import concurrent.futures
import json
import pathlib
import random
import time

from br_fixture import BrTest, contents, fill, rows_digest, ssts
from fixture import SEED
from tidb import harness

ROWS = 16_000
CHANGES = ('split', 'merge', 'move-peer', 'transfer-leader', 'transfer')
# At this rate, a backup or a restore of the table takes several seconds.
SLOWLY = 'rate_limit = 1 mb/second'


class Faults(BrTest):
    """Each test backs up `bank.accounts`, drops it, and leaves the restored table for the next test."""
    NODES = 4
    FLAGS = ('--region-bytes', '2MiB', '--merge-after', '1s')

    @classmethod
    def start_nodes(cls, prefix, count):
        nodes = super().start_nodes(prefix, count)
        # Each of the first nodes would otherwise have a replica of every region, and none could move.
        changed = harness.run('node', 'replicas', '3', at=harness.endpoints(nodes))
        assert changed.returncode == 0, changed.stderr
        return nodes

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.sql('create database bank')
        cls.sql('create table bank.accounts (id int primary key, v blob, balance int default 0, key (balance))')
        fill(cls.sql, 'bank.accounts', ROWS, sizes=(1000,))

    def setUp(self):
        self.random = random.Random(SEED)
        self.table_id = int(self.sql.value("select tidb_table_id from information_schema.tables "
                                           "where table_schema = 'bank' and table_name = 'accounts'"))
        harness.wait_until('the table to split', lambda: len(self.regions()) > 5)

    def regions(self):
        """Returns the table's regions. SHOW TABLE REGIONS would fail if one of them merged meanwhile."""
        prefix = b't' + (self.table_id + 2**63).to_bytes(8, 'big')
        listed = harness.run('region', 'list', '--txn', '--format', 'hex', '--prefix', prefix.hex(), '--json',
                             at=self.endpoints)
        self.assertEqual(listed.returncode, 0, listed.stderr)
        return [json.loads(line) for line in listed.stdout.splitlines()]

    def busiest_leader(self):
        leaders = [region['leader'] for region in self.regions()]
        return max(self.nodes, key=lambda node: leaders.count(node.name))

    def in_background(self, statement):
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))
        return pool.submit(self.session(), statement)

    def kill_when(self, statement, find_victim):
        """Polls quickly, because some phases last only milliseconds. Returns the node that it has killed."""
        while not (victim := find_victim()):
            if statement.done():
                statement.result()
                self.fail('the statement finished before the phase was seen')
            time.sleep(0.001)
        victim.kill()
        self.addCleanup(lambda: victim.running() or victim.start().await_listening())
        self.assertFalse(statement.done())
        return victim

    def restore(self, storage):
        self.sql('drop table bank.accounts')
        self.sql(f"restore table bank.accounts from '{storage}' checksum = true")

    def kill_during_backup(self, restart):
        expected, leader = contents(self.sql, 'bank'), self.busiest_leader()
        backup = self.in_background(f"backup table bank.accounts to '{self.storage()}' {SLOWLY} checksum = true")
        self.kill_when(backup, lambda: ssts(self.storage()) and leader)
        if not restart:
            backup.result()
        leader.start().await_listening()
        backup.result()
        self.restore(self.storage())
        self.assertEqual(contents(self.sql, 'bank'), expected)

    def test_a_node_restarts_during_a_backup(self):
        self.kill_during_backup(restart=True)

    def test_a_node_dies_during_a_backup_and_stays_down(self):
        # BR gives up on a store after 100 seconds without a heartbeat.
        self.kill_during_backup(restart=False)

    def kill_during_restore(self, pattern):
        """Kills the first node that gets a matching file in its data directory, and restarts it."""
        def files():
            return {(node, path) for node in self.nodes for path in pathlib.Path(node.directory).glob(pattern)}
        expected = contents(self.sql, 'bank')
        self.sql(f"backup table bank.accounts to '{self.storage()}'")
        self.sql('drop table bank.accounts')
        earlier = files()  # The retries of an earlier test may have left some.
        restore = self.in_background(f"restore table bank.accounts from '{self.storage()}' "
                                     'rate_limit = 4 mb/second checksum = true')
        victim = self.kill_when(restore, lambda: next((node for node, _ in files() - earlier), None))
        victim.start().await_listening()
        restore.result()
        self.assertEqual(contents(self.sql, 'bank'), expected)
        self.sql("set tidb_replica_read = 'follower'")
        self.addCleanup(self.sql, "set tidb_replica_read = 'leader'")
        for _ in range(3):
            self.assertEqual(rows_digest(self.sql, 'bank.accounts'), expected['accounts']['rows'])

    def test_a_node_restarts_during_a_download(self):
        self.kill_during_restore('ingest/staged-*')

    def test_a_node_restarts_during_an_ingestion(self):
        self.kill_during_restore('ingest/[0-9]*')  # These files are held for a log entry.

    def count_merges(self):
        events = harness.run('events', '--kind', 'merge', '--since', '1h', '--json', at=self.endpoints).stdout
        return sum(event['count'] for event in map(json.loads, events.splitlines())
                   if event['reason'] == 'small region')

    def move_a_region(self):
        """Moves a leader or a replica, and returns which, or None if the region has changed meanwhile."""
        regions = self.regions()
        region = self.random.choice(regions)
        stores = {peer['store'] for other in regions for peer in other['members']}
        free = stores - {peer['store'] for peer in region['members']}
        command = ['transfer-leader', str(region['region']), str(self.random.choice(region['members'])['peer'])]
        if free and self.random.random() < 0.5:
            command = ['move-peer', *command[1:], str(free.pop())]
        moved = harness.run('region', *command, '--wait', '10s', at=self.endpoints)
        return command[0] if moved.returncode == 0 else None

    def test_a_backup_is_a_snapshot_while_rows_change_and_regions_split_merge_and_move(self):
        counts, operator, teller = collections.Counter(), self.session(), self.session()

        def change_regions(stop):
            first = self.random.randrange(ROWS)
            operator(f'split table bank.accounts by ({first}), ({first + 5}), ({first + 10})')
            counts.update(['split', self.move_a_region()])
            stop.wait(0.5)

        def transfer(stop):
            source, target = random.sample(range(ROWS), 2)
            teller(f'update bank.accounts set balance = balance + if(id = {source}, -1, 1) '
                   f'where id in ({source}, {target})')
            counts['transfer'] += 1
            stop.wait(0.05)

        # Each backup compares its files' checksums with the table's. The last one is also restored.
        merges = self.count_merges()
        with self.beside(change_regions, transfer) as failed:
            for attempt in range(20):
                storage = self.storage(str(attempt))
                timestamp = self.sql(f"backup table bank.accounts to '{storage}' {SLOWLY} checksum = true")[0][2]
                counts['merge'] = self.count_merges() - merges
                if failed.is_set() or all(counts[what] for what in CHANGES):
                    break
            else:
                self.fail(f'some changes never happened during the backups: {counts}')
        teller(f'set tidb_snapshot = {timestamp}')
        expected = rows_digest(teller, 'bank.accounts')
        self.restore(storage)
        self.assertEqual(contents(self.sql, 'bank')['accounts']['rows'], expected)
        self.assertEqual(self.sql.value('select sum(balance) from bank.accounts'), '0')
