"""BR's log backup and `br restore point`. br_log.py plays BR and TiDB's advancer."""
import os
import pathlib
import random
import re
import shutil
import struct
from unittest import mock

import protos
from br_log import (DEFAULT, DELETE, LOG_BACKUP, PUT, ROOT, SOURCE, WRITE, Advancer, Folder, Log, Record, Refused,
                    Restore, Route, Task, database_prefix, encode_call, gc_ratio, prefix_end, routes, send, send_apply,
                    set_gc_ratio, table_prefix, versioned)
from change_feed import Client
from features import without
from harness import endpoints, free_port, page, run, wait_until
from s3_mock import MockAws
from streams import Connection
from test_br_backup import AES128_CTR, SIZES, files_of
from test_br_calls import CIPHER, IMPORT, OK, RestoreTest, decoded
from test_br_routes import DAY, SECOND
from test_external_storage import ACCESS_KEY, TOKEN, local, s3
from test_statistics import pd, request
from wire import memcomparable, message, split_at

THREE = ('n1', 'n2', 'n3')
TARGET = 250  # The ids that follow it differ from SOURCE in both groups of an encoded prefix.
ACCOUNTS, BALANCE = 24, 100
COMPARE_VALUE, SORT_BY_VALUE, PERMISSION_DENIED, FAILED_PRECONDITION = 3, 4, 7, 9
LONG = b'long value ' * 30


def row(handle, table=SOURCE):
    return table_prefix(table) + b'_r' + struct.pack('>Q', handle + 2**63)


def schema_key(table):
    return database_prefix(SOURCE) + memcomparable(b'Table:%d' % table)


def record(key, commit_ts, kind, value=None, suffix=b''):
    """Returns a write entry whose transaction began one timestamp earlier."""
    return versioned(key, commit_ts), Record(kind, commit_ts - 1, value, suffix).encode()


@without('keyspaces')  # BR's ranges and schema keys have no keyspace prefix.
class LogTest(RestoreTest):
    txn = b''

    def start(self, *flags, names=('n1',), locations=()):
        self.folder = pathlib.Path(self.path('backups'))
        self.folder.mkdir()
        allowed = ','.join([str(self.folder), *locations])
        self.nodes = self.serving_cluster('--external-storage', allowed, *flags, names=names)
        self.at = endpoints(self.nodes)
        for node in self.nodes:
            wait_until('cluster version 7', lambda: (node.status() or {}).get('cluster_version', 0) >= 7)
        self.client = Client(*(node.address for node in self.nodes))
        self.history = {}  # It has the value of each key and commit timestamp that belongs in a log.

    def now(self):
        return self.client.timestamp()

    def new_log(self, name='log', cipher=None):
        return Log(local(self.folder / name), Folder(self.folder), name + '/', cipher)

    def start_task(self, log, **options):
        self.task = Task(self.client, self.nodes, log).start(**options)
        self.advancer = Advancer(self.task)
        self.addCleanup(self.advancer.close)
        return log

    def prewrite(self, pairs):
        """Locks keys of any regions, and returns the start timestamp."""
        start_ts = self.now()
        for key, value in pairs.items():
            self.client.kv('Prewrite', key, mutations=[{'key': key, 'op': int(value is None), 'value': value or b''}],
                           primary_lock=next(iter(pairs)), start_version=start_ts, lock_ttl=3_600_000)
        return start_ts

    def write(self, pairs, prewritten_at=0):
        start_ts = prewritten_at or self.prewrite(pairs)
        commit_ts = self.now()
        for key, value in pairs.items():
            self.client.kv('Commit', key, keys=[key], start_version=start_ts, commit_version=commit_ts)
            self.history[key, commit_ts] = value
        return commit_ts

    def split(self, *keys):
        def is_split():
            self.client.pd('SplitRegions', split_keys=[memcomparable(key) for key in keys])
            return all(self.client.region_of(key).start_key == memcomparable(key) for key in keys)
        wait_until('the splits', is_split)

    def snapshot(self, number, ts=0):
        """Returns the pairs of the table and the database with this id, under the keys that they have in SOURCE."""
        ts, found = ts or self.now(), {}
        for prefix_of in (table_prefix, database_prefix):
            prefix = prefix_of(number)
            pairs = wait_until('a scan without a split', lambda: self.try_scan(prefix, ts))[0]
            found |= {prefix_of(SOURCE) + pair.key[len(prefix):]: pair.value for pair in pairs}
        return found

    def try_scan(self, prefix, ts):
        """Returns None after a region error. The pairs are wrapped in a list, so that an empty result is true."""
        pairs, end = [], prefix_end(prefix)
        for route in routes(self.client, prefix, end):
            response = self.client.call(
                route.address, '/tikvpb.Tikv/KvScan', 'kvrpcpb.ScanResponse', context=route.context(), version=ts,
                start_key=max(prefix, decoded(route.region.start_key)),
                end_key=min(end, decoded(route.region.end_key) or end), limit=1000)
            if not response or response.region_error:
                return None
            self.assertFalse(response.error or any(pair.error for pair in response.pairs), response)
            pairs += response.pairs
        return [pairs]

    def tick(self):
        """Runs the advancer once, and checks that the storage has all that any checkpoint promises."""
        self.advancer.tick()
        logged = self.task.log.commits()
        self.assertEqual(logged.items() - self.history.items(), set(), 'the log has changes that were not committed')
        missing = [(key, ts) for key, ts in self.history.keys() - logged.keys()
                   if self.task.start_ts < ts <= self.advancer.checkpoint_of(key)]
        self.assertEqual(missing, [], 'a checkpoint has passed commits that are not in the storage')
        self.assertLessEqual(self.task.log.checkpoint(), self.advancer.published)
        self.assertEqual(self.task.errors(), {})

    def tick_until(self, what, condition):
        wait_until(what, lambda: self.tick() or condition())

    def catch_up(self):
        """Returns the current timestamp, once BR would restore to it."""
        ts = self.now()
        self.tick_until('the checkpoint of `br log status`', lambda: self.task.checkpoint() >= ts)
        self.assertGreaterEqual(self.task.log.checkpoint(), ts)
        return ts

    def full_backup(self, ts, **values):
        return files_of(self.back_up([(table_prefix(SOURCE), table_prefix(SOURCE + 1))], end_version=ts, **values))

    def assert_restores(self, start_ts, restore_ts, full=(), target=TARGET):
        """Restores a point under a new id, compares it with the source and returns it."""
        self.restore(full, rule=self.rule(table_prefix(SOURCE), table_prefix(target)))
        set_gc_ratio(self.nodes, '-1.0')
        Restore(self.client, self.task.log, start_ts, restore_ts, target).run(reverse=target % 2 == 1)
        restored = self.snapshot(target)
        self.assertEqual(restored, self.snapshot(SOURCE, restore_ts), f'at {restore_ts}')
        return restored


class Bank(LogTest):
    def account(self, number):
        """Returns an account's row. An empty account has none."""
        balance = self.balances[number]
        return {row(number): (b'%d' % balance).ljust(self.chance.choice(SIZES)) if balance else None}

    def transfer(self, count=12):
        for step in range(count):
            payer, payee = self.chance.sample(range(ACCOUNTS), 2)
            amount = self.balances[payer] // self.chance.choice((1, 2, 3))
            self.balances[payer] -= amount
            self.balances[payee] += amount
            pairs = self.account(payer) | self.account(payee)
            if step % 3 == 0:
                definition = self.chance.randbytes(self.chance.choice((0, 20, 255, 600))) or None
                pairs |= {schema_key(self.chance.randrange(3)): definition, row(step, SOURCE + 1): b'another table'}
            self.write(pairs)
            if step % 4 == 0:
                self.client.kv('BatchRollback', row(payer), keys=[row(payer)],
                               start_version=self.prewrite({row(payer): LONG}))
                self.tick()

    def kill_a_leader_in_an_outage(self, aws):
        """The storage first refuses only metadata, so that a flush is interrupted between its two uploads."""
        refused, suffix = [], '.meta'

        def fault(request):
            if not request.url.path.endswith(suffix):
                return False
            refused.append(request.path)
            return request.refuse(503, 'SlowDown')
        with mock.patch.object(aws, 'fault', fault):
            self.transfer()
            self.tick_until('an upload to fail', lambda: refused)
            address = self.client.route(row(0))[2]
            victim, = [node for node in self.nodes if node.address == address]
            victim.kill()
            suffix = ''
            self.transfer()
        return victim

    def test_ten_points_equal_the_source_after_splits_a_kill_and_a_storage_outage(self):
        seed = int(os.environ.get('RUTILE_TEST_SEED', '1'))
        print(f'RUTILE_TEST_SEED={seed}')
        self.chance, self.balances = random.Random(seed), [BALANCE] * ACCOUNTS
        aws = MockAws(self)
        aws.tokens[ACCESS_KEY] = TOKEN
        self.start(names=THREE, locations=[f'{aws.url}/bucket/br'])
        self.start_task(Log(s3(aws.url), aws.objects, 'br/'))
        for number in range(ACCOUNTS):
            self.write(self.account(number))
        full_ts = self.now()
        full = self.full_backup(full_ts)
        self.transfer()
        self.client.write({b'outside the ranges': b'v'})
        self.catch_up()
        self.split(table_prefix(SOURCE), row(8))
        self.transfer()
        victim = self.kill_a_leader_in_an_outage(aws)
        self.split(row(16))
        victim.start().await_serving()
        self.transfer()
        end_ts = self.catch_up()
        self.task.stop()
        self.task.await_idle()

        commits = sorted({ts for _, ts in self.history if ts > full_ts})
        points = [ts - self.chance.randrange(2) for ts in self.chance.sample(commits, 9)] + [end_ts]
        self.split(row(5, TARGET), row(12, TARGET + 9))
        for target, ts in enumerate(points, TARGET):
            restored = self.assert_restores(full_ts, ts, full, target)
            self.assertEqual(sum(int(restored.get(row(number), 0)) for number in range(ACCOUNTS)), ACCOUNTS * BALANCE)


class Tasks(LogTest):
    def test_long_values_whose_transaction_spans_the_full_backup_survive_a_truncation(self):
        self.start()
        early = (row(1), self.write({row(1): b'before the task was created'}))
        log = self.start_task(self.new_log(), start_ts=early[1] - 1)
        self.tick_until('the initial scan', lambda: early in log.commits())
        pairs = {row(2): LONG, schema_key(1): LONG}
        start_ts = self.prewrite(pairs)
        full_ts = self.now()
        full = self.full_backup(full_ts, context={'resolved_locks': start_ts})
        self.write({row(3): b'begins later and commits earlier', row(4): b''})
        self.write(pairs, prewritten_at=start_ts)
        end_ts = self.catch_up()
        self.task.stop()
        self.assertEqual(log.shifted(full_ts, end_ts), start_ts)
        count = len(log.parts())
        log.truncate(full_ts)
        self.assertLess(len(log.parts()), count)
        self.assertEqual(self.assert_restores(full_ts, end_ts, full)[row(2)], LONG)

    def test_nothing_is_lost_across_pauses_or_by_a_new_task_of_the_same_name(self):
        self.start()
        split_at(self.at, ['raw'])  # TiDB could not decode this boundary.
        first = self.start_task(self.new_log('first'))
        start_ts = self.task.start_ts
        self.write({row(0): LONG})
        self.catch_up()
        for handle, value in enumerate((b'', b'{"severity":"REGULAR_OPERATION"}')):  # Older BRs write no value.
            self.task.pause(value)
            self.task.await_idle()
            commit = (row(handle), self.write({row(handle): None, row(handle + 1): LONG}))
            self.task.await_idle()
            self.tick()
            self.assertNotIn(commit, first.commits())
            self.task.resume()
            self.tick_until('the changes of the pause', lambda: commit in first.commits())

        # The node has no time to see that there is no task. The old one's progress must not count for the new one.
        self.task.stop()
        self.start_task(self.new_log('second'))
        self.write({row(5): LONG})
        self.catch_up()
        self.task.stop()

        self.start_task(first)  # BR continues a used location from its checkpoint.
        end_ts = self.catch_up()
        self.task.stop()
        self.task.await_idle()
        self.assertEqual(self.task.read(ROOT), {})
        self.assertEqual(self.assert_restores(start_ts, end_ts), {row(2): LONG, row(5): LONG})

    def test_small_writes_to_adjacent_regions_share_a_part_and_wait_for_the_flush_interval(self):
        self.start()
        self.assertEqual(request(self.nodes[0], 'GET', '/config')[1]['log-backup']['max-flush-interval'], '180s')
        self.split(*map(row, range(6)))
        log = self.start_task(self.new_log())
        self.catch_up()
        self.advancer.requests_flushes = False
        # This call returns after any flush that the advancer has requested.
        self.assertEqual(send(self.at, LOG_BACKUP + 'FlushNow', {}).status, OK)
        pairs = {row(handle): LONG for handle in (0, 1, 2, 4, 5)}
        self.write(pairs)
        self.assertEqual(log.parts(), [])
        self.assert_ok(run('config', 'set', 'br-log-flush-seconds', '1', at=self.at))
        end_ts = self.catch_up()
        # BR would send a part to the region without rows too, if the part spanned it.
        self.assertEqual(sorted((part.info.cf, len(part.entries)) for part in log.parts()),
                         [(DEFAULT, 2), (DEFAULT, 3), (WRITE, 2), (WRITE, 3)])
        name, = (name for name in log.files if name.endswith('.meta'))
        self.assertRegex(name, r'p0{15}1\.meta$')
        self.split(row(1, TARGET))
        self.assertEqual(self.assert_restores(self.task.start_ts, end_ts), pairs)

    def test_a_directory_that_disappears_is_an_outage(self):
        self.start('--br-log-flush-seconds', '1')
        self.start_task(self.new_log())
        self.catch_up()
        aside = (self.folder / 'log').rename(self.folder / 'aside')
        self.write({row(1): b'v'})
        wait_until('the warning', lambda: "cannot write BR's log backup" in run('status', at=self.at).stdout)
        self.nodes[0].await_log('BR log backup cannot upload')
        self.nodes[0].kill()
        self.nodes[0].start().await_serving()
        wait_until('the same warning', lambda: "cannot write BR's log backup" in run('status', at=self.at).stdout)
        self.assertEqual(list((self.folder / 'log').rglob('*.log')), [])
        shutil.copytree(aside, self.folder / 'log', dirs_exist_ok=True)
        self.catch_up()
        (self.folder / 'log' / 'backup.lock').unlink()  # A lifecycle rule expires the oldest file first.
        self.write({row(2): b'v'})
        self.catch_up()

    def test_a_data_key_encrypts_each_part_and_is_needed_to_restore_it(self):
        self.start()
        log = self.start_task(self.new_log(cipher=CIPHER))
        pairs = {row(1): b'short', row(2): LONG, schema_key(1): LONG}
        self.write(pairs)
        end_ts = self.catch_up()
        self.task.stop()
        self.task.await_idle()
        self.assertEqual(len({part.info.file_encryption_info.file_iv for part in log.parts()}), len(log.parts()))
        self.assertEqual(self.assert_restores(self.task.start_ts, end_ts), pairs)
        restore = Restore(self.client, log, self.task.start_ts, end_ts, TARGET + 1)
        for cipher in ({}, {**CIPHER, 'cipher_key': bytes(16)}):
            self.assertRaises(Refused, restore.apply, restore.parts, cipher_info=cipher)
        self.assertEqual(self.snapshot(TARGET + 1), {})
        self.assertNotIn(CIPHER['cipher_key'], b''.join([*log.files.values(), self.nodes[0].output().encode()]))

    def test_a_forbidden_location_and_a_master_key_pause_the_task_with_an_error(self):
        self.start()
        outside = Log(local(self.path('outside/log')), Folder(pathlib.Path(self.path('outside'))), 'log/')
        key_file = message((2, message((1, self.file('master.key', '0' * 64 + '\n').encode()))))
        master_key = {'master_key_config': message((1, AES128_CTR), (2, key_file))}
        for log, security, words in ((outside, None, rb'external-storage'),
                                     (self.new_log(), master_key, rb'(?i)master.key')):
            self.start_task(log, security=security)
            self.write({row(1): b'v'})
            (store, error), = wait_until('the error', lambda: self.task.is_paused() and self.task.errors()).items()
            self.assertRegex(error.error_message, words)
            self.assertEqual((store, error.store_id), 2 * (self.client.route(row(1))[1].store_id,))
            self.assertAlmostEqual(error.happen_at << 18, self.now(), delta=DAY, msg='the unit is milliseconds')
            self.task.resume()
            wait_until('another pause', self.task.is_paused)
            self.advancer.tick()
            self.assertLessEqual(self.advancer.checkpoint_of(row(1)), self.task.start_ts)
            self.assertEqual(list(log.files), ['log/backup.lock'])
            self.task.stop()

        # BR does not remove the safe points of stores.
        wait_until('the node to release GC', lambda: {'gc_worker', 'br-start'} >= {
            point['service_id'] for point in pd(self.nodes[0], 'gc/safepoint')['service_gc_safe_points']})

    @without('access', 'tls')
    def test_only_administrators_read_the_credentials_of_a_task_or_pause_gc(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        os.chmod(secret, 0o600)
        self.enterContext(mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=secret))
        self.start('--access-control', 'on', '--secret-file', secret)
        token = self.assert_ok(run('access', 'add-user', 'ada', '--token', at=self.at)).stdout
        self.assert_ok(run('access', 'grant', 'writer', 'write', at=self.at))
        self.assert_ok(run('access', 'assign', 'ada', 'writer', at=self.at))
        kv, watch = '/etcdserverpb.KV/', '/etcdserverpb.Watch/Watch'
        wide = {'key': b'/tidb/', 'range_end': b'/tidb0'}
        harmless_without_a_task = (
            (kv + 'DeleteRange', wide), ('/meta_storagepb.MetaStorage/Delete', wide),
            (kv + 'Txn', {'compare': [{**wide, 'target': COMPARE_VALUE, 'value': b'guess'}]}),
            (kv + 'Txn', {'success': [{'request_delete_range': {'key': b'/tidb/br-stream/pause/any'}}]}),
            (kv + 'Range', {**wide, 'sort_target': SORT_BY_VALUE}))
        with mock.patch.dict(os.environ, RUTILE_TOKEN_FILE=self.file('ada', token)):
            wait_until('the user', lambda: send(self.at, kv + 'Range', {'key': b'/tidb/other'}).status == OK)
            for method, values in harmless_without_a_task:
                self.assertEqual(send(self.at, method, values).status, OK, (method, values))

        self.start_task(self.new_log(cipher=CIPHER))
        exact = {'key': self.task.key(b'info')}
        revision = self.task.etcd('Range', **exact).kvs[0].mod_revision
        reads = [(kv + 'Range', exact), (kv + 'Range', wide), (kv + 'Range', {'key': b'\0', 'range_end': b'\0'}),
                 (kv + 'Txn', {'success': [{'request_range': exact}]})]
        for method, values in reads:
            self.assertIn(CIPHER['cipher_key'], send(self.at, method, values).head)

        os.environ['RUTILE_TOKEN_FILE'] = self.path('ada')
        for method, values in (*harmless_without_a_task, ('/meta_storagepb.MetaStorage/Delete', exact)):
            self.assertEqual(send(self.at, method, values).status, FAILED_PRECONDITION, (method, values))
        with Connection(self.at) as connection:
            create = {'create_request': {**wide, 'start_revision': revision}}
            stream = connection.begin(watch, encode_call(watch, create), end=False)
            while (encoded := connection.next_message(stream)) is not None:
                self.assertNotIn(CIPHER['cipher_key'], encoded)
                response = protos.decode('etcdserverpb.WatchResponse', encoded)
                if response.canceled or response.events:
                    break
        for method, values in (*reads, ('/meta_storagepb.MetaStorage/Get', exact),
                               (kv + 'DeleteRange', {**exact, 'prev_kv': 1})):
            self.assertNotIn(CIPHER['cipher_key'], send(self.at, method, values).head, (method, values))
        put, schema = {**exact, 'value': b'v'}, {'key': versioned(schema_key(1), 5), 'value': LONG}
        for method, values in ((kv + 'Put', put), ('/meta_storagepb.MetaStorage/Put', put),
                               (kv + 'Txn', {'failure': [{'request_txn': {'success': [{'request_put': put}]}}]}),
                               ('/pdpb.PD/StoreGlobalConfig', {'config_path': ROOT, 'changes': [{'name': b'info/x'}]}),
                               ('/tikvpb.Tikv/RawBatchPut', {'cf': b'default', 'pairs': [schema]})):
            self.assertEqual(send(self.at, method, values).status, PERMISSION_DENIED, (method, values))
        self.assertEqual(send(self.at, kv + 'DeleteRange', {'key': b'/tidb/br-stream/owner/1'}).status, OK)
        self.assertEqual(request(self.nodes[0], 'POST', '/config', '{"gc.ratio-threshold":"-1.0"}')[0], 403)


class Restores(LogTest):
    """These tests write the logs themselves, in TiKV's format."""

    def test_only_the_commits_of_the_period_are_taken_from_tikvs_records(self):
        self.start()
        log, ts = self.new_log(), self.now() - DAY
        sized = {row(100 + size): b'v' * size for size in (1, 127, 128, 255)}
        log.add_flush(
            (WRITE, PUT, [record(row(1), ts + 30, b'R', b'p'), record(row(1), ts + 10, b'P', b'kept'),
                          record(row(1), ts + 20, b'L', suffix=b'l' + struct.pack('>QB', ts + 10, 1)),
                          record(row(2), ts, b'P'), record(row(2), ts, b'P'), (versioned(row(2), ts), b''),
                          record(row(3), ts - 1, b'P', b'too early'),
                          record(row(4), ts + 100, b'P', b'last'), record(row(4), ts + 101, b'D'),
                          record(row(5), ts + 10, b'P', b'flags', b'RF' + bytes(8) + b'S\1'),
                          record(row(6), ts + 20, b'D'), record(row(6), ts + 10, b'P', b'deleted'),
                          record(row(7), ts + 10, b'P', b'removed by a delete part'),
                          *(record(key, ts + 10, b'P', value) for key, value in sized.items())]),
            (DEFAULT, PUT, [(versioned(row(2), ts - 1), LONG), (versioned(row(2), ts - 1), b''),
                            (versioned(row(1), ts + 29), LONG)]),
            (DEFAULT, DELETE, [(versioned(row(1), ts + 29), b'')]),
            (WRITE, DELETE, [(versioned(row(1), ts + 30), b''), (versioned(row(7), ts + 10), b'')]))
        log.add_flush(
            (DEFAULT, PUT, [(versioned(schema_key(1), ts + 19), LONG)]),
            (WRITE, PUT, [*(record(schema_key(table), ts + 10, b'P', b'o' * 200) for table in (1, 2, 3)),
                          record(schema_key(1), ts + 20, b'P', suffix=b'S\x80\x80\4'),
                          record(schema_key(2), ts + 20, b'D'), record(schema_key(4), ts + 20, b'R', b'p'),
                          record(schema_key(5), ts + 20, b'L')]))
        self.split(row(4, TARGET))
        set_gc_ratio(self.nodes, '-1.0')
        for reverse in (False, True):  # The second round repeats every part.
            Restore(self.client, log, ts, ts + 100, TARGET).run(reverse)
            self.assertEqual(self.snapshot(TARGET), {row(1): b'kept', row(2): LONG, row(4): b'last', row(5): b'flags',
                                                     **sized, schema_key(1): LONG, schema_key(3): b'o' * 200})
        self.assertEqual(send(self.at, IMPORT + 'ClearFiles', {}).status, OK)

    def test_bad_parts_stale_epochs_and_followers_change_nothing(self):
        self.start(names=THREE)
        log, ts, key = self.new_log(), self.now() - DAY, row(1, TARGET)
        log.add_flush((WRITE, PUT, [record(row(1), ts, b'P', b'value')]))
        restore = Restore(self.client, log, ts, ts, TARGET)
        old_epoch = vars(self.client.region_of(key).region_epoch)
        self.split(table_prefix(TARGET))
        set_gc_ratio(self.nodes, '-1.0')

        part, = restore.parts
        good = log.files[log.prefix + part.path.decode()]
        for name, data in (('flipped', good[:-1] + b'E'), ('truncated', good[:-1]), ('zeroed', bytes(len(good)))):
            log.files[log.prefix + name] = data
        log.files['beside'] = good
        for path in (b'flipped', b'truncated', b'zeroed', b'missing', b'../beside'):
            with self.subTest(path=path):
                self.assertRaises(Refused, restore.apply, [part._replace(path=path)])
        self.assertRaises(Refused, restore.apply, [part, part], rewrite_rules=[{}])
        self.assertRaises(Refused, restore.apply, [part], storage_backend=local(self.scratch))

        def is_stale():
            route = Route(*self.client.route(key))
            context = {**route.context(), 'region_epoch': old_epoch}
            errors = send_apply(route.address, restore.request([part], route) | {'context': context})
            self.assertTrue(errors)
            return 'epoch_not_match' in errors
        wait_until('EpochNotMatch', is_stale)
        self.assertEqual(self.snapshot(TARGET), {})

        def is_redirected():
            region, leader, _ = self.client.route(key)
            peer = next(peer for peer in region.peers if peer.id != leader.id)
            route = Route(region, peer, self.client.pd('GetStore', store_id=peer.store_id).store.address.decode())
            return 'not_leader' in send_apply(route.address, restore.request([part], route))
        wait_until('NotLeader', is_redirected)

        batch = restore.request([part], Route(*self.client.route(key)))
        for _ in range(2):  # Older BRs send one part in each request.
            restore.apply([part], metas=[], rewrite_rules=[], meta=batch['metas'][0],
                          rewrite_rule=batch['rewrite_rules'][0])
            self.assertEqual(self.snapshot(TARGET), {row(1): b'value'})

    def collect(self):
        """Attempts a round of GC, and returns the safe point."""
        run('gc', '--life-ms', '1000', at=self.at)
        return self.client.pd('GetGCSafePoint').safe_point

    def shows_the_pause(self):
        return re.search(r'(?i)ratio-threshold|log restore', run('status', at=self.at).stdout)

    def test_a_negative_gc_ratio_durably_protects_versions_that_arrive_in_reverse(self):
        self.start('--gc-life-ms', '1000', '--gc-interval-ms', '0')
        node, log, ts = self.nodes[0], self.new_log(), self.now() - DAY
        log.add_flush((WRITE, PUT, [record(row(1), ts, b'P', b'deleted later'), record(row(2), ts + 6, b'P')]),
                      (DEFAULT, PUT, [(versioned(row(2), ts + 5), LONG)]),
                      (WRITE, PUT, [record(row(1), ts + 10, b'D')]),
                      (WRITE, PUT, [record(schema_key(1), ts, b'P', b'v')]))
        restore = Restore(self.client, log, ts, ts + 10, TARGET)
        puts, value, deletion = restore.parts
        self.assertRaises(Refused, restore.apply, [puts])
        self.assertRaises(Refused, restore.put_schema)
        original = gc_ratio(node)
        self.assertGreater(original, 0)

        # As in most restores, the safe point has already passed the whole log.
        safe_point = wait_until('a safe point', self.collect)
        self.assertGreater(safe_point, ts + 10)
        set_gc_ratio(self.nodes, '-1.0')
        self.assertEqual(gc_ratio(node), -1)
        restore.apply([deletion])
        restore.apply([value])
        node.kill()
        node.start().await_serving()
        wait_until('the setting', lambda: gc_ratio(node) == -1)
        wait_until('the status to show the pause', self.shows_the_pause)
        due = self.now() + 4 * SECOND  # Nodes act on a safe point after twice the life time.
        wait_until('GC to be due', lambda: self.collect() > due)
        self.assertEqual(node.status()['garbage']['records_removed'], 0)
        restore.apply([puts])
        self.assertEqual(self.snapshot(TARGET), {row(2): LONG})

        set_gc_ratio(self.nodes, str(original))
        self.assertEqual(gc_ratio(node), original)
        self.assertRaises(Refused, restore.apply, [puts])
        wait_until('GC to resume', lambda: node.status()['garbage']['records_removed'] and not self.shows_the_pause())
        self.assertEqual(self.snapshot(TARGET), {row(2): LONG})

    @without('tiny-regions')  # With its many processors, the background's share exceeds one thread.
    def test_a_restore_gives_way_to_clients(self):
        self.start('--processors', '1')
        node = self.nodes[0]
        node.stop()
        node.status_port = free_port()
        node.start().await_serving()
        log, ts = self.new_log(), self.now()
        log.add_flush((WRITE, PUT, [record(row(n), ts, b'P', b'v') for n in range(1000)]))
        restore = Restore(self.client, log, ts, ts, TARGET)
        set_gc_ratio(self.nodes, '-1.0')

        def has_paused():
            self.assert_ok(run('bench', '--workload', 'get', '--warmup', '0', '--duration', '0.2', at=self.at))
            restore.apply(restore.parts)
            metrics = page(node.status_port, '/metrics').decode()
            return float(re.search(r'background_pause_seconds_total\{work="download"\} (\S+)', metrics)[1]) > 0

        wait_until('a pause', has_paused)
