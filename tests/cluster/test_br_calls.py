"""The ImportSST calls with which BR restores a backup and client-java loads raw pairs. These tests play the client."""
import os
import pathlib
import random
import time
from typing import NamedTuple

import protos
from features import without
from harness import NEWEST_VERSION, free_port, page, run, wait_until
from streams import Connection, framed
from test_br_backup import AES128_CTR, SIZES, V1, V1TTL, V2, BackupTest, checksum, checksum_of_files, files_of
from wire import fields, split_and_await_routes

IMPORT = '/import_sstpb.ImportSST/'
OK, INVALID_ARGUMENT, NOT_FOUND, UNIMPLEMENTED = 0, 3, 5, 12
KEYSPACE = 1
OPEN_END = b'\xff' * 10
CIPHER = {'cipher_type': AES128_CTR, 'cipher_key': b'0123456789abcdef'}


class Region(NamedTuple):
    start: bytes
    end: bytes
    names: dict  # Its id and epoch, as fields of a context or of an SST's metadata.


def decoded(boundary):
    if len(boundary) < 9:  # It is empty, or lies between raw keys.
        return boundary
    groups = [boundary[at:at + 9] for at in range(0, len(boundary), 9)]
    return b''.join(group[:group[8] - 0xF7] for group in groups)


def rows(prefix, count, sizes=SIZES):
    chance = random.Random(count)
    return {f'{prefix}{i:04}': chance.randbytes(2000).hex()[:sizes[i % len(sizes)]] for i in range(count)}


def lines(pairs):
    return ''.join(f'{key}\t{value}\n' for key, value in sorted(pairs.items()))


class RestoreTest(BackupTest):
    def start(self, *flags, **named):
        super().start(*flags, **named)
        for node in self.nodes:
            wait_until('cluster version 6', lambda: (node.status() or {}).get('cluster_version', 0) >= 6)

    def move_to(self, *flags, version=NEWEST_VERSION):
        """Replaces the cluster with an empty one that sees the same backups."""
        for node in self.nodes:
            node.kill()
        self.nodes = [self.serving(f'target{free_port()}', '--external-storage', str(self.folder), *flags)]
        self.at = self.nodes[0].address
        wait_until('the cluster version', lambda: (self.nodes[0].status() or {}).get('cluster_version') == version)

    def send(self, node, method, *requests):
        body = b''.join(framed(protos.encode(protos.request_types()[method], values)) for values in requests)
        with Connection(node.address) as connection:
            return connection.reply(connection.accept_responses().begin(method, body))

    def regions(self):
        def scan():
            regions = []
            for meta in map(fields, fields(self.send(self.nodes[0], '/pdpb.PD/ScanRegions', {}).head).get(2, [])):
                regions.append(Region(meta.get(2, [b''])[0], meta.get(3, [b''])[0],
                                      {'region_id': meta[1][0], 'region_epoch': meta[4][0]}))
            return [b''] + [one.end for one in regions] == [one.start for one in regions] + [b''] and regions
        return wait_until('regions without gaps', scan)

    def download_request(self, file, region, rule=None, **values):
        """With a rule, the request is that for a table. Otherwise it is that of `br restore raw` or `txn`."""
        prefix = rule['new_key_prefix'] if rule else b''
        start, end = map(decoded, region[:2]) if rule else region[:2]
        start, end = max(start, prefix), min(end or OPEN_END, prefix + OPEN_END)
        return start < end and {
            'sst': {'uuid': os.urandom(16), 'cf_name': file['cf'], 'length': file['size'], **region.names,
                    'cipher_iv': file['cipher_iv'], 'range': {'start': start, 'end': end}},
            'name': file['name'], 'storage_backend': {'local': {'path': bytes(self.folder)}},
            **({'rewrite_rule': rule, 'request_type': KEYSPACE} if rule else {'is_raw_kv': 1}), **values}

    def download(self, request):
        """Sends the request to every node, twice at once. Returns whether they have kept anything."""
        body, answers = framed(protos.encode('import_sstpb.DownloadRequest', request)), set()
        for node in self.nodes:
            with Connection(node.address) as connection:
                streams = [connection.begin(IMPORT + 'Download', body) for _ in range(2)]
                answers |= {connection.reply(stream) for stream in streams}
        self.assertEqual([answer.status for answer in answers], [OK], self.nodes[0].output()[-1000:])
        return 1 in fields(answers.pop().head)

    def ingest(self, region, metas):
        """Returns the errors of the nodes, or nothing if one of them has ingested the files."""
        errors = b''
        for node in self.nodes:
            reply = self.send(node, IMPORT + 'MultiIngest', {'context': region.names, 'ssts': metas})
            self.assertEqual(reply.status, OK)
            if not reply.head:
                return b''
            errors += reply.head
        return errors

    def try_restore(self, files, api_version=V1, **values):
        for region in self.regions():
            requests = filter(None, (self.download_request(file, region, **values) for file in files))
            metas = [{**one['sst'], 'api_version': api_version} for one in requests if self.download(one)]
            if errors := metas and self.ingest(region, metas):
                return errors
        return b''

    def restore(self, files, **values):
        wait_until('the restore', lambda: not self.try_restore(files, **values))

    def assert_ingestion_fails(self, words, attempt):
        """Repeats `attempt` only after region errors, which new regions return until they have leaders."""
        def is_refused():
            errors = attempt()
            # An error that has more than a message (field 1) is a region error.
            if errors and words not in errors and all(set(fields(error)) - {1} for error in fields(errors)[1]):
                return False
            self.assertIn(words, errors)
            return True
        wait_until('the refusal', is_refused)

    def rule(self, old, new, **values):
        return {'old_key_prefix': self.txn + old, 'new_key_prefix': self.txn + new, **values}

    def back_up_table(self, **values):
        return files_of(self.back_up([(self.txn + b'old/', self.txn + b'old0')], end_version=self.now(), **values))

    def txn_keys(self, prefix):
        scan = self.assert_ok(run('txn', at=self.at, stdin='scan\n')).stdout
        return ''.join(line[len(prefix):] for line in scan.splitlines(True) if line.startswith(prefix))

    def raw_keys(self):
        return self.assert_ok(run('scan', 'k', 'l', '--limit', '100000', at=self.at)).stdout

    def ttl(self, key):
        return self.assert_ok(run('scan', key, key + '!', '--ttl', at=self.at)).stdout.split()[-1]

    def staged_files(self):
        return [path for node in self.nodes for path in pathlib.Path(node.directory).glob('ingest/*')]


class Tables(RestoreTest):
    def test_full_and_incremental_backups_are_restored_under_another_prefix_and_survive_a_kill(self):
        self.start(names=('n1', 'n2', 'n3'))
        table = rows('', 1400, (*SIZES, 4000))
        self.commit({'old/' + key: value for key, value in table.items()})
        full_at = self.now()
        full = self.back_up_table(cipher_info=CIPHER)
        changes = {'0001': None, '0002': 'w' * 256, '9999': 'w' * 128}
        self.commit({'old/' + key: value for key, value in changes.items()})
        incremental = self.back_up_table(start_version=full_at)

        for prefix, files in (('new/', full), ('a/longer/prefix/', 2 * full)):  # Files may overlap.
            self.restore(files, rule=self.rule(b'old/', prefix.encode()), cipher_info=CIPHER)
            self.assertEqual(self.txn_keys(prefix), lines(table))
        self.commit({'new/0002': 'newer than the backup'})
        self.restore(incremental, rule=self.rule(b'old/', b'new/', new_timestamp=self.now()))
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.start().await_listening()
        self.assertEqual(self.txn_keys('new/'), lines({k: v for k, v in {**table, **changes}.items() if v}))
        self.assertFalse(any('rebuilding the replica' in node.output() for node in self.nodes))

    def test_small_files_need_no_ingestion_and_the_speed_limit_delays_them(self):
        port = free_port()
        self.start('--status-listen', f'127.0.0.1:{port}')
        table = rows('', 60)
        self.commit({'old/' + key: value for key, value in table.items()})
        files, node = self.back_up_table(), self.nodes[0]
        limit = {'task_id': b'task', 'speed_limit': 4 * sum(file['size'] for file in files), 'ttl_seconds': 600}
        self.assertEqual(self.send(node, IMPORT + 'SetDownloadSpeedLimit', limit).status, OK)
        begin = time.monotonic()
        self.restore(files, rule=self.rule(b'old/', b'new/'))
        self.assertGreater(time.monotonic() - begin, 0.49)  # Each file is downloaded twice.
        self.assertEqual(self.txn_keys('new/'), lines(table))
        self.assertIn(b'\nrutile_import_ingestions_total 0\n', page(port, '/metrics'))
        wait_until('the SSTs to be discarded', lambda: not self.staged_files())

        self.send(node, IMPORT + 'SetDownloadSpeedLimit', {**limit, 'speed_limit': 1})
        request = self.download_request(files[0], self.regions()[0])
        with Connection(self.at) as connection:
            for _ in range(5):
                connection.begin(IMPORT + 'Download', framed(protos.encode('import_sstpb.DownloadRequest', request)))
            connection.sync()
            self.assertEqual(node.stop(), 0)

    def test_a_bad_file_fails_with_its_name_and_leaves_nothing(self):
        self.start()
        self.commit(rows('old/', 100))
        file = max(self.back_up_table(cipher_info=CIPHER), key=lambda one: one['size'])
        path = self.folder / file['name'].decode()
        good = path.read_bytes()
        everything = Region(b'', b'', self.regions()[0].names)

        def assert_fails(words, **values):
            request = self.download_request({**file, **values.pop('file', {})}, everything, **{
                'rule': self.rule(b'old/', b'new/'), 'cipher_info': CIPHER, **values})
            before = len(self.nodes[0].output())
            self.assertEqual(self.send(self.nodes[0], IMPORT + 'Download', request).status, NOT_FOUND, words)
            wait_until(words, lambda: any(path.name in line and words in line
                                          for line in self.nodes[0].output()[before:].splitlines()))
            self.assert_ingestion_fails(b'import not found', lambda: self.ingest(self.regions()[0], [request['sst']]))
            self.assertEqual(self.staged_files(), [])

        assert_fails('key is wrong', cipher_info={**CIPHER, 'cipher_key': bytes(16)})
        assert_fails('needs an encryption key', cipher_info={})
        assert_fails('old key prefix', rule=self.rule(b'old/', b'new/'), sst={
            'uuid': b'u', 'cf_name': file['cf'], 'cipher_iv': file['cipher_iv']},
            rewrite_rule=self.rule(b'other/', b'new/'))
        path.write_bytes(good[:-1])
        assert_fails('truncated')
        assert_fails('corrupt', file={'size': 0})
        path.write_bytes(good[:100] + bytes([good[100] ^ 1]) + good[101:])
        assert_fails('checksum')
        path.unlink()
        assert_fails('NotFound')
        path.write_bytes(good)
        self.move_to('--cluster-version', '5', version=5)
        assert_fails('needs cluster version 6')
        for call in ('BatchDownload', 'BatchDownloadLatestMVCC'):
            with Connection(self.at) as connection:
                self.assertEqual(connection.reply(connection.begin(IMPORT + call, framed(b''))).status, UNIMPLEMENTED)


class Keys(RestoreTest):
    def back_up_raw(self):
        return self.back_up([(self.raw + b'a', self.raw + b'z')], is_raw_kv=1, dst_api_version=V2 if self.is_v2 else V1)

    def test_transactional_values_are_not_taken_for_raw_pairs_before_their_write_records_arrive(self):
        self.start()
        table = {**rows('', 30), 'like-a-raw-value': 'v' * 300 + '\x01'}
        self.commit({'old/' + key: value for key, value in table.items()})
        files = sorted(self.back_up_table(), key=lambda file: file['cf'])
        self.move_to()
        self.restore(files[:1], api_version=V2 if self.is_v2 else V1)
        self.assertEqual((self.txn_keys('old/'), files_of(self.back_up_raw())), ('', []))
        self.restore(files[1:], api_version=V2 if self.is_v2 else V1)
        self.assertEqual(self.txn_keys('old/').count('\n'), len(table))
        again = self.back_up([(self.txn + b'a', self.txn + b'z')], end_version=self.now())
        self.assertEqual(checksum_of_files(again), checksum(
            {self.txn + b'old/' + key.encode(): value.encode() for key, value in table.items()}))

    @without('keyspaces')  # In API V2, a key's first byte says whether it is raw.
    def test_transactional_values_are_refused_if_their_write_file_is_missing(self):
        self.start()
        self.commit({'old/key': 'v' * 256})
        values, writes = sorted(self.back_up_table(), key=lambda file: file['cf'])
        (self.folder / writes['name'].decode()).unlink()
        request = self.download_request(values, self.regions()[0])
        self.assertEqual(self.send(self.nodes[0], IMPORT + 'Download', request).status, NOT_FOUND)
        wait_until('the reason', lambda: 'write.sst file of the same name is missing' in self.nodes[0].output())

    def test_raw_pairs_keep_their_ttls_and_are_cut_at_regions(self):
        self.start()
        pairs = rows('k', 30)
        self.assert_ok(run('batch-put', '-', at=self.at, stdin=lines(pairs)))
        self.assert_ok(run('put', 'k0003', pairs['k0003'], '--ttl', '100000', at=self.at))
        files = files_of(self.back_up_raw())
        self.move_to()
        split_and_await_routes(self.at, ['k0010'])
        own, other = (V2, V1TTL) if self.is_v2 else (V1TTL, V2)
        self.assert_ingestion_fails(b'A raw backup in API V', lambda: self.try_restore(files, api_version=other))
        self.restore(files, api_version=own)
        self.assertEqual(self.raw_keys(), lines(pairs))
        self.assertTrue(90_000 < int(self.ttl('k0003')) <= 100_000)

    @without('keyspaces')  # Only an API V1 cluster has both formats.
    def test_values_of_a_plain_v1_backup_keep_their_last_eight_bytes(self):
        self.start()
        pairs = {**rows('k', 30, (8, 9, 255)), 'k1': 'short'}
        self.assert_ok(run('batch-put', '-', at=self.at, stdin=lines(pairs)))
        pieces = self.call(is_raw_kv=1)
        self.assertEqual({piece.api_version for piece in pieces}, {V1})
        self.move_to()
        split_and_await_routes(self.at, ['k0020'])  # Only the first region's values could have an expiry.
        self.restore(files_of(pieces), api_version=V1)
        self.assertEqual(self.raw_keys(), lines(pairs))
        wait_until('both variants to be removed', lambda: not self.staged_files())


@without('tiny-regions')  # Like client-java, the test does not send its pairs again after a split.
class RawWrite(RestoreTest):
    def write(self, *batches, api_version=None):
        """Sends batches of (TTL, {key: value or None}) to every node, and ingests them. Returns the gRPC status."""
        region, = [one for one in self.regions() if one.start <= self.raw + b'k' < (one.end or OPEN_END)]
        meta = {'uuid': os.urandom(16), **region.names, 'api_version': api_version or (V2 if self.is_v2 else V1TTL)}
        requests = [{'batch': {'ttl': ttl, 'pairs': [
            {'key': self.raw + key.encode(), **({'value': value.encode()} if value else {'op': 1})}
            for key, value in sorted(pairs.items())]}} for ttl, pairs in batches]
        for node in self.nodes:
            if status := self.send(node, IMPORT + 'RawWrite', {'meta': meta}, *requests).status:
                return status
        wait_until('the ingestion', lambda: not self.ingest(region, [meta]))
        return OK

    def test_small_and_large_loads_with_ttls_and_deletions(self):
        self.start(names=('n1', 'n2', 'n3'))
        pairs = rows('k', 400, (4000, 128))
        self.assertEqual(self.write((100_000, pairs)), OK)
        self.assertEqual(self.raw_keys(), lines(pairs))
        self.assertTrue(90_000 < int(self.ttl('k0399')) <= 100_000)

        pairs = rows('k', 401, (4000, 255))
        self.assertEqual(self.write((0, {**pairs, 'k0007': None})), OK)
        self.assertEqual(self.write((0, {'k0008': None})), OK)
        self.assertEqual(self.write((0, pairs), (5, {'kz': 'v'})), INVALID_ARGUMENT)
        self.assertEqual(self.write((0, {'kz': 'v'}), api_version=V1TTL if self.is_v2 else V2), INVALID_ARGUMENT)
        self.assertEqual(self.raw_keys(), lines({k: v for k, v in pairs.items() if k not in ('k0007', 'k0008')}))
