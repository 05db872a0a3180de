"""Backup/backup, the call with which BR makes stores write a backup. These tests play BR's part."""
import hashlib
import os
import pathlib
import random
import re
import time
from typing import NamedTuple

import protos
import wire
from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until
from streams import Connection, framed
from wire import fields

BACKUP = '/backup.Backup/backup'
V1, V1TTL, V2 = 0, 1, 2
AES128_CTR = 2
SIZES = (1, 127, 128, 255, 256, 1000)  # Values of up to 255 bytes are stored in their write records.


def crc64_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0xC96C5795D7870F42 if crc & 1 else 0)
    return crc


CRC64_TABLE = [crc64_of_byte(byte) for byte in range(256)]


def checksum(pairs):
    """Returns what ADMIN CHECKSUM would: the XOR of the pairs' CRC-64, their number and their size."""
    total = 0
    for key, value in pairs.items():
        crc = 2**64 - 1
        for byte in key + value:
            crc = CRC64_TABLE[crc & 0xFF ^ byte] ^ crc >> 8
        total ^= crc ^ (2**64 - 1)
    return total, len(pairs), sum(len(key + value) for key, value in pairs.items())


class Piece(NamedTuple):
    start: bytes
    end: bytes
    files: list  # Each is {field name: value}.
    api_version: int
    error: dict  # {field number: [values]}, empty unless the piece has failed.


def decode(type_name, encoded):
    found = fields(encoded)
    return {name: found.get(field.number, [b'' if field.type in ('bytes', 'string') else 0])[0]
            for name, field in protos.fields_of(type_name).items()}


def piece_of(encoded):
    found = fields(encoded)
    return Piece(found.get(2, [b''])[0], found.get(3, [b''])[0],
                 [decode('backup.File', file) for file in found.get(4, [])], found.get(5, [0])[0],
                 fields(found.get(1, [b''])[0]))


def files_of(pieces):
    return [file for piece in pieces for file in piece.files]


def checksum_of_files(pieces):
    total = 0
    for file in files_of(pieces):
        total ^= file['crc64xor']
    return total, *(sum(file[name] for file in files_of(pieces)) for name in ('total_kvs', 'total_bytes'))


def gaps(ranges, pieces):
    """Returns the parts of the bounded `ranges` that no successful piece covers."""
    ends = {piece.start: piece.end for piece in pieces if not piece.error}
    missing = []
    for at, end in ranges:
        while at < end:
            following = ends.get(at) or min([start for start in ends if at < start < end], default=end)
            if at not in ends:
                missing.append((at, following))
            at = following
    return missing


class BackupTest(ClusterTest):
    def start(self, *flags, names=('n1',)):
        self.folder = pathlib.Path(self.path('backups'))
        self.folder.mkdir()
        self.nodes = self.serving_cluster('--external-storage', str(self.folder), *flags, names=names)
        self.at = endpoints(self.nodes)
        self.is_v2 = os.environ.get('RUTILE_API_VERSION') == 'v2'
        self.txn, self.raw = (b'x\0\0\0', b'r\0\0\0') if self.is_v2 else (b'', b'')

    def now(self):
        return int(re.fullmatch(r'begun at (\d+)\n', self.assert_ok(run('txn', at=self.at, stdin='begin\n')).stdout)[1])

    def commit(self, changes):
        """Commits {key: value, or None to delete}, and returns the pairs as a backup counts them."""
        lines = ''.join(f'put {key} {value}\n' if value else f'delete {key}\n' for key, value in changes.items())
        self.assert_ok(run('txn', at=self.at, stdin=f'begin\n{lines}commit\n'))
        self.assert_ok(run('txn', at=self.at, stdin='scan\n'))  # This resolves the locks that are left.
        return {self.txn + key.encode(): (value or '').encode() for key, value in changes.items()}

    def request(self, ranges=(), **values):
        return framed(protos.encode('backup.BackupRequest', {
            'storage_backend': {'local': {'path': bytes(self.folder)}},
            'sub_ranges': [{'start_key': start, 'end_key': end} for start, end in ranges], **values}))

    def call(self, node=None, ranges=(), **values):
        with Connection((node or self.nodes[0]).address) as connection:
            stream = connection.accept_responses().begin(BACKUP, self.request(ranges, **values))
            self.assertEqual(connection.reply(stream).status, 0)
        return [piece_of(encoded) for encoded in connection.messages(stream)]

    def back_up(self, ranges, **values):
        """Asks all running nodes for what is missing until nothing is, and checks the pieces and their files."""
        done = []

        def one_round():
            for node in filter(lambda node: node.running(), self.nodes):
                if missing := gaps(ranges, done):
                    pieces = self.call(node, missing, **values)
                    self.assertEqual([piece.error[1] for piece in pieces if 1 in piece.error], [])
                    done.extend(piece for piece in pieces if not piece.error)
            return not gaps(ranges, done)
        wait_until('all ranges to be backed up', one_round)
        done.sort()
        for piece, following in zip(done, done[1:]):
            self.assertLessEqual(piece.end, following.start)
        for piece in done:
            self.assertTrue(any(start <= piece.start < piece.end <= end for start, end in ranges), piece)
        for file in files_of(done):
            self.assertRegex(file['name'], rb'^\d+/\d+_\d+_[0-9a-f]{64}_\d{13}_' + file['cf'] + rb'\.sst$')
            stored = (self.folder / file['name'].decode()).read_bytes()
            self.assertEqual((len(stored), hashlib.sha256(stored).digest()), (file['size'], file['sha256']))
        return done

    def assert_stops_br(self, pieces, words):
        """BR gives up after more than ten errors that have only a message."""
        self.assertGreater(len(pieces), 10)
        for piece in pieces:
            self.assertEqual(set(piece.error), {1})
            self.assertIn(words, piece.error[1][0])


class OneNode(BackupTest):
    def test_full_and_incremental_backups(self):
        port = free_port()
        self.start('--status-listen', f'127.0.0.1:{port}')
        everything = [(self.txn + b'a', self.txn + b'z')]
        pairs = self.commit({f'k{i:02}': 'v' * SIZES[i % len(SIZES)] for i in range(30)})
        first = self.now()
        changes = self.commit({'k00': None, 'k01': 'w' * 300, 'k99': 'new'})
        second = self.now()
        self.commit({'k02': 'too late'})

        full = self.back_up(everything, end_version=first)
        self.assertEqual(checksum_of_files(full), checksum(pairs))
        self.assertEqual({piece.api_version for piece in full}, {V2 if self.is_v2 else V1})
        self.assertRegex(page(port, '/metrics'), rb'\ntikv_backup_scan_kv_count\{cf="default"\} 10\n')
        self.nodes[0].await_log('BR backup started on this node')

        incremental = self.back_up(everything, start_version=first, end_version=second,
                                   cipher_info={'cipher_type': AES128_CTR, 'cipher_key': bytes(16)})
        self.assertEqual(checksum_of_files(incremental), checksum(changes))
        self.assertEqual([(file['start_version'], file['end_version'], len(file['cipher_iv']))
                          for file in files_of(incremental)], 2 * [(first, second, 16)])

        # A short life time also shortens the delay before regions act on a safe point.
        self.assert_ok(run('config', 'set', 'gc-life-ms', '1000', at=self.at))

        def is_refused():
            self.assert_ok(run('gc', '--life-ms', '1000', at=self.at))
            pieces = self.call(ranges=everything, start_version=first, end_version=self.now())
            return pieces if 1 in pieces[0].error else None
        self.assert_stops_br(wait_until('GC to pass the last backup', is_refused), b'older than the GC safe point')

    def test_raw_backups_keep_ttls_and_leave_out_transactions(self):
        self.start()
        self.commit({'long': 'v' * 1000})
        self.assert_ok(run('put', 'k1', 'lasting', at=self.at))
        self.assert_ok(run('put', 'k2', 'expiring', '--ttl', '100000', at=self.at))
        pairs = {b'k1': b'lasting', b'k2': b'expiring'}
        in_keyspace = {b'r\0\0\0' + key: value for key, value in pairs.items()}

        like_br = {'ranges': [(b'a', b'z')], 'is_raw_kv': 1, 'cf': b'default'}
        if self.is_v2:
            self.assert_stops_br(self.call(**like_br), b'TiKV-BR')
        else:
            pieces = self.back_up(**like_br)
            self.assertEqual(checksum_of_files(pieces), checksum(pairs))
            self.assertEqual({piece.api_version for piece in pieces}, {V1TTL})

        pieces = self.call(is_raw_kv=1, start_key=self.raw + b'k', end_key=self.raw + b'z', dst_api_version=V2)
        self.assertEqual(checksum_of_files(pieces), checksum(in_keyspace))
        self.assertEqual((pieces[0].start, files_of(pieces)[0]['start_key']), (self.raw + b'k', b'r\0\0\0k'))
        self.assert_stops_br(self.call(is_raw_kv=1), b'use --dst-api-version')
        self.assert_stops_br(self.call(is_raw_kv=1, cf=b'default'), b'`rutile backup')  # An older BR lacks that flag.

    @without('keyspaces')  # The prewrite names a key without a prefix.
    def test_a_lock_is_reported_until_br_has_resolved_it(self):
        self.start()
        pairs = self.commit({'k': 'old'})
        before, start = self.now(), self.now()
        answer = wire.call(self.at, '/tikvpb.Tikv/KvPrewrite', protos.encode('kvrpcpb.PrewriteRequest', {
            'context': {'region_id': 2}, 'mutations': [{'key': b'k', 'value': b'new'}, {'key': b'l', 'value': b'new'}],
            'primary_lock': b'k', 'start_version': start, 'lock_ttl': 600_000}))
        self.assertFalse({1, 2} & set(fields(answer)))
        after = self.now()
        for context in ({}, {'committed_locks': start}):
            locks = [decode('kvrpcpb.LockInfo', fields(piece.error[4][0])[1][0])
                     for piece in self.call(end_version=after, context=context)]
            self.assertEqual([(lock['key'], lock['lock_version']) for lock in locks], [(b'k', start), (b'l', start)])
        for values in ({'end_version': before}, {'end_version': after, 'context': {'resolved_locks': start}}):
            self.assertEqual(checksum_of_files(self.call(**values)), checksum(pairs))

    def test_the_rate_limit_delays_responses_but_not_other_backups_or_a_stop(self):
        self.start()
        self.commit({'k': random.Random(1).randbytes(20_000).hex()})
        values = {'ranges': [(self.txn + b'a', self.txn + b'z')], 'end_version': self.now()}
        with Connection(self.at) as connection:
            for _ in range(20):
                connection.begin(BACKUP, self.request(rate_limit=1, **values))
            connection.sync()
            begin = time.monotonic()
            size = sum(file['size'] for file in files_of(self.back_up(rate_limit=50_000, **values)))
            self.assertGreater(size, 20_000)
            self.assertGreater(time.monotonic() - begin, size / 50_000)
        self.assertEqual(self.nodes[0].stop(), 0)

    def test_calls_beyond_the_limit_are_busy_until_others_are_canceled(self):
        self.start()
        self.commit({'k': 'v'})
        values = {'ranges': [(self.txn + b'a', self.txn + b'z')], 'end_version': self.now()}
        with Connection(self.at) as connection:
            for _ in range(64):
                connection.begin(BACKUP, self.request(rate_limit=1, **values))
            connection.sync()
            self.assertIn(b'too many backup calls', self.call(**values)[0].error[5][0])
        self.assertEqual(checksum_of_files(self.back_up(**values))[1], 1)

    def test_requests_that_can_never_succeed_stop_br(self):
        self.start()
        self.commit({'k': 'v'})
        now = self.now()
        self.assertIn(3, self.call(cluster_id=99, end_version=now)[0].error, 'cluster_id_error')
        (self.folder / 'file').touch()
        for words, values in ((b'mode FILE', {'mode': 1}),
                              (b'needs a timestamp', {'end_version': 0}),
                              (b'is after', {'start_version': now + 1}),
                              (b'key', {'cipher_info': {'cipher_type': AES128_CTR, 'cipher_key': b'short'}}),
                              (b"column family 'write'", {'is_raw_kv': 1, 'cf': b'write'}),
                              (b'external-storage', {'storage_backend': {'local': {'path': self.scratch.encode()}}}),
                              (b'file', {'storage_backend': {'local': {'path': bytes(self.folder / 'file')}}})):
            errors = [piece for piece in self.call(**{'end_version': now, **values}) if piece.error]
            self.assert_stops_br(errors, words)
        self.nodes[0].await_log('BR backup failed on this node')


@without('tiny-regions')  # It sets the region size itself.
class ThreeNodes(BackupTest):
    def test_pieces_cover_many_ranges_and_regions_also_from_followers_and_after_a_node_dies(self):
        self.start('--region-bytes', str(32 << 10), names=('n1', 'n2', 'n3'))
        chance = random.Random(2)
        pairs = self.commit({f'k{i:03}': chance.randbytes(200).hex() for i in range(600)})
        now = self.now()
        ranges = [(self.txn + b'k%03d' % i, self.txn + b'k%03d' % (i + 40)) for i in range(0, 800, 50)]
        expected = checksum({key: value for key, value in pairs.items() if int(key[-3:]) % 50 < 40})

        def spans_regions():
            pieces = self.back_up(ranges, end_version=now)
            self.assertEqual(checksum_of_files(pieces), expected)
            return len(pieces) > len(ranges)
        wait_until('a split inside a range', spans_regions)
        for node in self.nodes:
            wait_until('one replica to serve all ranges',
                       lambda: not gaps(ranges, self.call(node, ranges, end_version=now, replica_read=1)))
        self.assertEqual(checksum_of_files(self.back_up(ranges, end_version=now, replica_read=1)), expected)
        self.nodes[0].kill()
        self.assertEqual(checksum_of_files(self.back_up(ranges, end_version=now)), expected)
