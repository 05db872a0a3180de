"""`rutile copy` between two clusters."""
import json
import os
import random
import re
import signal
import subprocess

import harness
import wire
from features import without
from followers import destroy_range
from harness import ClusterTest, endpoints, free_port, run, wait_until

EDGES = {b'': b'the empty key', b'empty': b'', b'\xff' * 300: b'last', b'huge': bytes(range(256)) * 4096,
         **{b'size%d' % size: b'v' * size for size in (127, 128, 255, 256)}}
SLOW = ('--rate-mib', '0.1', '--jobs', '2')


def rows(count, seed=0):
    chance = random.Random(seed)
    return {b'row%05d' % i: chance.randbytes(200) for i in range(count)}


class CopyTest(ClusterTest):
    keys = 'raw'

    def start_pair(self, *flags):
        nodes = [self.node(name, *flags).start() for name in ('source', 'destination')]
        self.source, self.destination = (node.await_listening().address for node in nodes)

    def arguments(self, *flags, keys=None, state=None):
        """Returns the arguments of a copy, with the flags that the enabled features require for each side."""
        state = () if '--verify' in flags else ('--state', state or self.path(self.keys + '.state'))
        return ['copy', '--from', self.source, '--to', self.destination, '--keys', keys or self.keys, *state, *flags,
                *harness.side_flags()]

    def copy(self, *flags):
        return run(*self.arguments(*flags))

    def copied(self, *flags):
        report = json.loads(self.assert_ok(self.copy('--json', *flags)).stdout)
        self.assertTrue(report['equal'])
        return report

    def suspended_copy(self, *flags):
        """Starts a copy, and returns its process, suspended, once it has recorded some progress."""
        process = subprocess.Popen(harness.command(*self.arguments('--json', *SLOW, *flags)), text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)

        def has_progress():
            if not os.path.exists(self.path(self.keys + '.state')):
                return process.poll() is not None
            with open(self.path(self.keys + '.state'), encoding='ascii') as state:
                return state.read().count(' done\n') >= 2 or process.poll() is not None
        wait_until('progress', has_progress)
        process.send_signal(signal.SIGSTOP)
        if process.poll() is not None:
            self.fail('the copy ended early: ' + process.stderr.read())
        return process

    def finish(self, process):
        process.send_signal(signal.SIGCONT)
        stdout, stderr = process.communicate(timeout=harness.PATIENCE_SECONDS)
        return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)

    def write(self, at, pairs, *flags, keys=None):
        """Writes `pairs`. A value of None deletes its key."""
        if (keys or self.keys) == 'txn':
            lines = [f'delete {key.hex()}' if value is None else f'put {key.hex()} {value.hex()}'
                     for key, value in pairs.items()]
            script = '\n'.join(['begin', *lines, 'commit', ''])
            self.assert_ok(run('txn', '--format', 'hex', *flags, at=at, stdin=script))
            return
        lines = [f'{key.hex()}\t{value.hex()}\n' for key, value in pairs.items() if value is not None]
        self.assert_ok(run('batch-put', '--format', 'hex', *flags, at=at, stdin=''.join(lines)))
        for key in (key for key, value in pairs.items() if value is None):
            self.assert_ok(run('delete', '--format', 'hex', key.hex(), *flags, at=at))

    def read(self, at, *flags, keys=None):
        command = 'txn' if (keys or self.keys) == 'txn' else 'scan'
        lines = self.assert_ok(run(command, '--format', 'hex', *flags, at=at, stdin='scan\n')).stdout.splitlines()
        return dict(map(bytes.fromhex, line.split('\t')) for line in lines)

    def check_second_run(self, pairs):
        """Copies `pairs`, and then changes that leave the XOR of CRCs as it was."""
        pairs = {**pairs, b'flag1': b'0', b'flag2': b'0'}
        self.write(self.source, pairs)
        first = self.copied()
        self.assertEqual((first['pairs'], first['written_pairs']), (len(pairs), len(pairs)))
        self.assertEqual(first['source_checksum'], first['destination_checksum'])
        self.assertEqual(self.read(self.destination), pairs)

        neutral = {b'flag1': b'1', b'flag2': b'1', b'row00001': pairs[b'row00002'], b'row00002': pairs[b'row00001']}
        self.write(self.source, neutral)
        verified = self.copy('--verify', '--json')
        self.assert_error(verified, 1, "4 keys differ, starting with 'flag1' in the range [")
        self.assertEqual(json.loads(verified.stdout)['source_checksum'], first['source_checksum'])
        self.write(self.source, {b'row00007': None, b'new': b'v'})
        second = self.copied()
        self.assertEqual((second['written_pairs'], second['deleted_keys']), (5, 1))
        self.assertEqual(self.read(self.destination), self.read(self.source))
        self.assertIn('wrote 0 pairs', self.assert_ok(self.copy()).stdout)


class Raw(CopyTest):
    def ttls(self, at):
        lines = self.assert_ok(run('scan', '--ttl', '--json', '--prefix', 'ttl', at=at)).stdout.splitlines()
        return {pair['key']: pair.get('ttl') or 0 for pair in map(json.loads, lines)}

    def test_a_second_run_copies_only_what_changed(self):
        self.start_pair()
        self.check_second_run({**rows(1500), **EDGES})

    def test_ttls_are_copied_and_compared(self):
        self.start_pair()
        for key, ttl in (('ttl-kept', 5000), ('ttl-longer', 5000), ('ttl-removed', 5000), ('ttl-added', 0)):
            self.assert_ok(run('put', key, 'v', *(['--ttl', str(ttl)] if ttl else []), at=self.source))
        self.copied()
        self.assert_ok(run('put', 'ttl-longer', 'v', '--ttl', '9000', at=self.source))
        self.assert_ok(run('put', 'ttl-added', 'v', '--ttl', '7000', at=self.source))
        self.assert_ok(run('put', 'ttl-removed', 'v', at=self.source))
        self.assertEqual(self.copied('--no-ttl')['written_pairs'], 0)
        self.assertEqual(self.copied()['written_pairs'], 3)
        self.assertEqual({key: round(ttl, -3) for key, ttl in self.ttls(self.destination).items()},
                         {'ttl-kept': 5000, 'ttl-longer': 9000, 'ttl-added': 7000, 'ttl-removed': 0})

    def test_keys_that_expire_meanwhile_are_no_mismatch(self):
        self.start_pair()
        lines = [f'{key.hex()}\t{value.hex()}\t{1 + i % 6}\n' for i, (key, value) in enumerate(rows(1000).items())]
        self.assert_ok(run('batch-put', '--format', 'hex', '--ttl', at=self.source, stdin=''.join(lines)))
        self.assert_ok(run('put', 'lasting', 'v', at=self.source))  # An empty source would be refused.
        self.copied(*SLOW)
        self.copied()

    def test_a_run_without_ttls_remembers_that_keys_will_expire(self):
        self.start_pair()
        self.assert_ok(run('batch-put', '--format', 'escaped', '--ttl', at=self.source, stdin='a\tv\t0\nb\tv\t4\n'))
        self.copied()
        self.copy('--no-ttl')
        wait_until('the key to expire', lambda: len(self.read(self.source)) == 1)
        self.copied()

    def test_deletions_on_the_destination_are_not_mistaken_for_expiry(self):
        self.start_pair()
        lines = 'a\tv\t5000\nb\tv\t5000\n'
        self.assert_ok(run('batch-put', '--format', 'escaped', '--ttl', at=self.source, stdin=lines))
        self.copied()
        self.assert_ok(run('delete', 'a', at=self.destination))
        self.assert_error(self.copy(), 1, '--overwrite')
        self.assertEqual(self.read(self.destination), {b'b': b'v'})

    def test_writes_to_the_destination_are_kept_while_keys_expire(self):
        self.start_pair()
        changes = ({b'a/new': b'theirs'}, {b'b/lasting': b'theirs'}, {b'c/lasting': None})
        for name in 'abc':
            lines = f'{name}/lasting\tv\t0\n' + ''.join(f'{name}/brief{i}\tv\t4\n' for i in range(3))
            self.assert_ok(run('batch-put', '--format', 'escaped', '--ttl', at=self.source, stdin=lines))
            self.assert_ok(run(*self.arguments('--prefix', name, state=self.path(name))))
        wait_until('the keys to expire', lambda: len(self.read(self.destination)) == 3)
        for name, change in zip('abc', changes):
            self.write(self.destination, change)
            before, copy = self.read(self.destination), self.arguments('--prefix', name, state=self.path(name))
            for _ in range(2):
                self.assert_error(run(*copy), 1, 'something else has written', '--overwrite')
            self.assertEqual(self.read(self.destination), before)
            self.assert_ok(run(*copy, '--overwrite'))
            with open(self.path(name + '.pairs'), 'rb') as fingerprints:
                self.assertIn(b'fingerprints', fingerprints.read())
        self.assertEqual(self.read(self.destination), self.read(self.source))

    def test_after_a_kill_it_replaces_its_own_pairs_but_not_those_of_others(self):
        self.start_pair()
        self.write(self.source, rows(2000))
        for seed, theirs in enumerate(({}, {b'zebra': b'theirs'}), 1):
            process = self.suspended_copy()
            process.kill()
            process.wait()
            self.write(self.source, rows(2000, seed))
            self.write(self.destination, theirs)
            self.copy()  # This only finishes the interrupted run.
            self.assertEqual(self.copy().returncode, len(theirs))
        self.assertIn(b'zebra', self.read(self.destination))

    def test_an_empty_source_range_causes_a_warning(self):
        self.start_pair()
        self.assertIn('the source has no keys', self.assert_ok(self.copy('--prefix', 'mistyped')).stderr)

    def test_transactional_values_do_not_count_as_writes_to_the_destination(self):
        self.start_pair()
        self.write(self.source, {b'raw': b'v'})
        self.copied()
        # The last byte of each value is a valid flag of a raw value.
        self.write(self.destination, {b'a': b'v' * 255 + b'\0', b'b': b'\xff' * 300 + b'\1'}, keys='txn')
        self.assertEqual(self.read(self.destination), {b'raw': b'v'})
        self.assertEqual(self.copied()['written_pairs'], 0)

    def test_writes_during_the_copy_are_reported(self):
        self.start_pair()
        pairs = rows(1200)
        self.write(self.source, pairs)
        process = self.suspended_copy()
        self.write(self.source, {b'row00001': pairs[b'row00002'], b'row00002': pairs[b'row00001']})
        self.assert_error(self.finish(process), 1, '2 keys differ', "'row00001'", 'stop the writers')
        self.assertEqual(self.copied()['written_pairs'], 2)

    def test_it_resumes_after_a_kill(self):
        self.start_pair()
        pairs = rows(3000)
        self.write(self.source, pairs)
        process = self.suspended_copy()
        self.assert_error(self.copy(), 1, 'another command is using')
        process.kill()
        process.wait()
        report = self.copied()
        self.assertTrue(report['resumed'])
        self.assertIn(report['pairs'], range(1, len(pairs)))
        self.assertEqual(self.read(self.destination), pairs)

    def test_keys_that_it_did_not_write_need_a_flag(self):
        self.start_pair()
        self.write(self.source, {b'a1': b'1', b'b1': b'1', b'c1': b'1'})
        self.write(self.destination, {b'b2': b'other', b'c2': b'other'})
        self.assert_error(self.copy('--prefix', 'b'), 1, "'b2'", 'nothing was written', '--overwrite')
        self.assertEqual(self.copied('--prefix', 'b', '--overwrite')['deleted_keys'], 1)
        self.assertEqual(self.read(self.destination), {b'b1': b'1', b'c2': b'other'})
        self.assert_error(self.copy('--start', 'a', '--end', 'b'), 1, 'belongs to the copy of', '--state')
        self.write(self.destination, {b'b1': b'2'})
        self.assert_error(self.copy('--prefix', 'b'), 1, 'since the last run', '--overwrite')
        self.file('raw.state', 'something else\n')
        self.assert_error(self.copy(), 1, 'is damaged')
        self.assertEqual(self.read(self.destination), {b'b1': b'2', b'c2': b'other'})
        self.assert_error(self.copy('--start', 'b', '--end', 'a'), 2, '--end')
        self.destination = self.source
        self.assert_error(self.copy('--overwrite'), 2, 'both name')
        self.destination = f'127.0.0.1:{free_port()}'
        self.assert_error(self.copy(), 3, 'cannot connect', 'with --to')


class Transactional(CopyTest):
    keys = 'txn'

    def gc_holder(self):
        """Runs GC on the source, and returns the name of the copy's safe point if that holds it back."""
        holder = json.loads(self.assert_ok(run('gc', '--life-ms', '1000', '--json', at=self.source)).stdout)['held_by']
        return next(iter(re.findall(r'copy-\d+', holder)), None)

    def test_a_second_run_copies_only_what_changed(self):
        self.start_pair()
        self.check_second_run({**rows(1500), **{key: value for key, value in EDGES.items() if key and value}})

    def test_it_resumes_at_its_timestamp_in_spite_of_gc(self):
        self.start_pair()
        pairs = rows(3000)
        self.write(self.source, pairs)
        process = self.suspended_copy()
        process.kill()
        process.wait()
        later = rows(3000, seed=1)
        self.write(self.source, later)
        held = wait_until('GC to reach the safe point', self.gc_holder)
        report = self.copied()
        self.assertEqual((report['resumed'], 'copy-' + report['timestamp']), (True, held))
        self.assertEqual(self.read(self.destination), pairs)
        self.assertIsNone(self.gc_holder())
        self.assertEqual(self.copied()['written_pairs'], len(later))

    def test_the_safe_point_is_renewed_and_then_expires(self):
        self.start_pair()
        self.write(self.source, rows(10000))
        process = self.suspended_copy('--safe-point-ttl', '4s')
        process.send_signal(signal.SIGCONT)
        with self.assertRaises(subprocess.TimeoutExpired):
            process.wait(timeout=4)
        self.assertIsNotNone(self.gc_holder())
        process.kill()
        self.write(self.source, {b'row00000': b'later'})
        wait_until('the safe point to expire', lambda: not self.gc_holder())
        self.assert_error(self.copy(), 1, 'GC has passed', '--overwrite')
        self.assertFalse(self.copied('--overwrite')['resumed'])
        self.assertEqual(self.read(self.destination), self.read(self.source))

    def test_another_writer_of_the_destination_is_a_mismatch(self):
        self.start_pair()
        self.write(self.source, rows(1200))
        process = self.suspended_copy()
        self.write(self.destination, {b'row00001x': b'other'})
        self.assert_error(self.finish(process), 1, "'row00001x'", '--overwrite')
        self.assert_error(self.copy(), 1, 'since the last run')
        self.assertEqual(self.copied('--overwrite')['deleted_keys'], 1)

    @without('keyspaces', 'tiny-regions')  # The requests below name region 2 and keys of API V1.
    def test_abandoned_locks_are_resolved(self):
        self.start_pair()
        self.write(self.source, {b'a': b'old', b'b': b'old', b'c': b'old'})
        start = int(self.copied()['timestamp']) + 1
        cluster = wire.fields(wire.fields(wire.call(self.source, '/pdpb.PD/GetMembers', b''))[1][0])[1][0]
        found = wire.fields(wire.call(self.source, '/pdpb.PD/GetRegion',
                                      wire.message((1, wire.message((1, cluster))), (2, b'a'))))
        region = wire.fields(found[2][0])
        context = (1, wire.message((1, region[1][0]), (2, region[4][0]), (3, found[3][0])))
        for version, keys in ((start, (b'a', b'b')), (start + 1, (b'c',))):
            mutations = [(2, wire.message((2, key), (3, b'new'))) for key in keys]
            prewrite = wire.message(context, *mutations, (3, keys[0]), (4, version), (5, 1))
            self.assertEqual(wire.fields(wire.call(self.source, '/tikvpb.Tikv/KvPrewrite', prewrite)).get(2), None)
        wire.call(self.source, '/tikvpb.Tikv/KvCommit', wire.message(context, (2, start), (3, b'a'), (4, start + 2)))
        self.copied()
        self.assertEqual(self.read(self.destination), {b'a': b'new', b'b': b'new', b'c': b'old'})


class DeletedRanges(CopyTest):
    keys = 'txn'

    def test_a_range_deletion_is_repaired_unless_another_writer_is_involved(self):
        source = self.serving('source')
        self.source, self.destination = source.address, self.serving('destination').address
        for others in ({}, {b'row00001': b'other'}):
            self.write(self.source, rows(6000))
            process = self.suspended_copy()
            process.send_signal(signal.SIGTERM)
            self.assertIn('to resume', self.finish(process).stderr)
            destroy_range(source, 'row', 'row059')
            if others:
                self.write(self.destination, others)
                self.assert_error(self.copy(), 1, '--overwrite')
                self.assertIn(b'other', self.read(self.destination).values())
            else:
                self.assertGreater(self.copied()['deleted_keys'], 0)
                self.assertEqual(self.read(self.destination), self.read(self.source))


class Clusters(CopyTest):
    def test_it_survives_splits_and_a_killed_node(self):
        nodes = self.serving_cluster()
        self.source, self.destination = self.serving('source').address, endpoints(nodes)
        pairs = rows(1200)
        self.write(self.source, pairs)
        process = self.suspended_copy()
        for at in (self.source, nodes[0].address):
            wire.split_at(at, [f'row{i:05}' for i in range(55, 1200, 200)])
        region = json.loads(self.assert_ok(run('region', 'show', '--key', 'row01199', '--json',
                                               at=self.destination)).stdout)
        next((node for node in nodes if node.name == region['leader']), nodes[0]).kill()
        self.assert_ok(self.finish(process))
        self.assertEqual(self.read(self.destination), pairs)

    @without('keyspaces', 'tls', 'access')  # The status ports are read without credentials.
    def test_api_v1_keeps_both_kinds_apart_and_uses_only_tikv_calls(self):
        ports = [free_port(), free_port()]
        self.source, self.destination = (
            self.serving(f'node{port}', '--status-listen', f'127.0.0.1:{port}').address for port in ports)
        # Long transactional values share the raw keys' column family, and some even parse as raw values.
        transactional = {b'row%05d' % i: b'v' * 999 + bytes([i % 3]) for i in range(0, 300, 2)}
        raw = {**rows(300), b'rawonly\0\xfe12345678': b'looks like a version'}
        self.write(self.source, raw)
        self.write(self.source, transactional, keys='txn')
        wire.split_at(self.source, ['row00100', 'row002'])

        def own_calls():
            pages = [harness.page(port, '/metrics').decode() for port in ports]
            self.assertIn('grpc_service="pdpb.PD"', pages[0])
            return [re.findall(r'^grpc_server_handled_total.*grpc_service="rutile\..*', page, re.M) for page in pages]
        before = own_calls()
        for self.keys, pairs in (('txn', transactional), ('raw', raw)):
            report = self.copied('--no-ingest')
            self.assertEqual((report['written_pairs'], report['deleted_keys']), (len(pairs), 0))
        self.assertEqual(own_calls(), before)
        self.assertEqual(self.read(self.destination, keys='txn'), transactional)
        self.assertLessEqual(raw.items(), self.read(self.destination).items())
        self.assert_ok(run('status', at=self.source))
        self.assertNotEqual(own_calls(), before)

    @without('keyspaces')  # It chooses the API versions itself.
    def test_keys_move_between_api_versions_and_keyspaces(self):
        v1, v2 = self.serving('v1').address, self.serving('v2', '--api-version', 'v2').address
        self.assert_ok(run('keyspace', 'create', 'shop', at=v2))
        pairs = rows(100)
        for self.keys in ('raw', 'txn'):
            self.write(v1, pairs if self.keys == 'raw' else {**pairs, b'txn': b'v'})
            self.source, self.destination = v1, v2
            self.assert_error(self.copy(), 2, 'keyspace')
            self.copied('--to-keyspace', 'shop')
            os.remove(self.path(self.keys + '.state'))
            self.source = v2
            self.copied('--from-keyspace', 'shop', '--to-keyspace', 'DEFAULT')
            self.assertEqual(self.read(v2, '--keyspace', 'DEFAULT'), self.read(v1))
            self.assert_error(self.copy('--from-keyspace', 'shop', '--to-keyspace', 'absent'), 1, 'not exist: absent')


class Ingestion(CopyTest):
    def test_an_empty_range_gets_ssts_and_ttls_are_kept(self):
        port = free_port()
        nodes = [self.serving('source'), self.serving('destination', '--status-listen', f'127.0.0.1:{port}')]
        self.source, self.destination = (node.address for node in nodes)
        harness.await_ingestion(nodes)

        def staged():
            return re.findall(rb'^grpc_server_handled_total.*"Stage".*', harness.page(port, '/metrics'), re.M)

        for self.keys, prefix, flags in (('txn', 'a', ()), ('raw', 'b', ()), ('raw', 'c', ('--ttl', '1000'))):
            with self.subTest(keys=self.keys, flags=flags):
                # Each value is large enough for an SST, however the copy divides the range.
                self.write(self.source, {f'{prefix}{i}'.encode(): bytes([i]) * 600_000 for i in (1, 2)})
                if flags:
                    self.assert_ok(run('put', 'c3', 'v', *flags, at=self.source))
                before = staged()
                self.assert_ok(run(*self.arguments('--prefix', prefix, state=self.path(prefix))))
                self.assertTrue(flags or staged() != before)
                self.assertEqual(self.read(self.destination), self.read(self.source))
        self.assertRegex(run('scan', '--ttl', '--prefix', 'c3', at=self.destination).stdout, r'\t(\d{3}|100\d)\b')
