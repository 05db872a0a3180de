"""Input means what it looks like, and commands destroy nothing by accident."""
import gzip
import json
import os
import pathlib
import signal
import subprocess
from unittest import mock

from features import without
from harness import PATIENCE_SECONDS, ClusterTest, command, run

# The second pair passes the command's check and starts another batch, whose framing makes the entry too large.
FAILS_AFTER_ONE_PAIR = f'a 1\nb {"v" * ((8 << 20) - 1)}\n'


class Accidents(ClusterTest):
    def setUp(self):
        super().setUp()
        self.at = self.shared_address()

    def ok(self, *arguments, stdin=''):
        return self.assert_ok(run(*arguments, at=self.at, stdin=stdin)).stdout

    def test_numbers_are_decimal(self):
        self.ok('put', 'k', 'v', '--ttl', '0700000')
        self.assertGreater(json.loads(self.ok('scan', '--ttl', '--json'))['ttl'], 600_000)
        self.ok('batch-put', stdin=''.join(f'k{i} v\n' for i in range(20)))
        for text, count in {'010': 10, '09': 9, '+010': 10, '00': 0, '0x10': 16}.items():
            self.assertEqual(self.ok('scan', '--limit', text).count('\n'), count, text)
        self.assert_error(run('region', 'show', '07777777', at=self.at), 1, 'region 7777777 ')
        self.assert_error(run('status', '--region', '-1', at=self.at), 2, 'negative')

    def test_an_empty_variable_is_refused_like_an_empty_flag(self):
        for name in ('RUTILE_TIMEOUT_MS', 'RUTILE_TLS_CA', 'RUTILE_TLS_CERT', 'RUTILE_TLS_KEY', 'RUTILE_TOKEN_FILE',
                     'RUTILE_BACKUP_KEY_FILE', 'AWS_ENDPOINT_URL', 'AWS_PROFILE'):
            with mock.patch.dict(os.environ, {name: ''}):
                self.assert_error(run('__parse', 'backup', 'create', 's3://bucket/a'), 2, name + ' is empty')
        self.assert_error(run('__parse', 'delete', 'k', at=''), 2, 'RUTILE_ENDPOINTS is empty')
        self.assert_ok(run('scan', '--pd', self.at, at=''))
        self.assert_ok(run('scan', '--help', at=''))
        self.assert_error(run('delete-range', '--prefix=', '--dry-run', at=self.at), 2, '--prefix: is empty')

    def test_a_file_in_another_format_is_refused(self):
        for name, content, word in (('rows.csv', b'user/1,red apple\nuser/2,green pear\n', '--csv'),
                                    ('pairs.gz', gzip.compress(b'k v\n'), 'gzip'),
                                    ('sheet.tsv', 'key\tvalue\r\nk\tv\r\n'.encode('utf-16'), '--lines')):
            pathlib.Path(self.path(name)).write_bytes(content)
            self.assert_error(run('batch-put', self.path(name), at=self.at), 2, name, word)
        self.assertEqual(self.ok('scan'), '')
        self.ok('batch-put', '--lines', self.path('sheet.tsv'))
        self.assertEqual(self.ok('scan'), 'k\tv\nkey\tvalue\n')

    def test_ambiguous_input_is_stored_with_a_warning(self):
        for text, word in (('1,2 wall\n', '--csv'), ('6b\t76\n', '--format hex'), ('a 1\nb 2', 'cut short')):
            self.assert_error(run('batch-put', at=self.at, stdin=text), 0, 'warning', word)
            self.assertNotIn('warning', self.assert_ok(run('batch-put', '--lines', at=self.at, stdin=text)).stderr)

    def test_a_value_comes_from_a_file_or_standard_input(self):
        self.ok('put', 'dash', '-', stdin='unread')
        self.ok('put', 'file', '--value-file', self.file('value', 'a\0\r\n'))
        self.ok('cas', 'piped', '--value-file', '-', stdin='b\n')
        self.ok('put', '7a', '--format', 'hex', '--value-file', '-', stdin='63\n')
        self.assert_error(run('put', 'z', at=self.at), 2, '--value-file')
        self.assert_error(run('put', 'z', '--value-file', self.path('absent'), at=self.at), 2, 'cannot be read')
        self.assertEqual(self.ok('scan', '--format', 'escaped'),
                         'dash\t-\nfile\ta\\x00\\x0d\\x0a\npiped\tb\\x0a\nz\tc\n')

    def test_expecting_an_empty_value_is_not_expecting_no_key(self):
        self.assert_error(run('cas', 'k', 'v', '--expect', '', at=self.at), 1, 'absent')
        self.ok('put', 'k', '')
        self.ok('cas', 'k', 'v', '--expect', '')

    def test_a_range_deletion_leaves_transactional_keys_whole(self):
        self.ok('txn', stdin=f'put user/1 {1:0400}\n')
        self.ok('put', 'user/raw', 'v')
        self.ok('delete-range', '--prefix', 'user/')
        self.assertEqual((self.ok('scan'), self.ok('txn', stdin='get user/1\n')), ('', f'{1:0400}\n'))

    def test_dry_runs_say_what_they_would_do_and_change_nothing(self):
        def state():
            return (self.ok('scan'), self.ok('txn', stdin='scan\n'), self.ok('access', 'show'),
                    self.ok('config', 'show', 'gc-life'),
                    self.ok('keyspace', 'list'), json.loads(self.ok('node', 'list', '--json'))['replicas'])
        self.ok('batch-put', stdin='a 1\nb 2\nc 3\n')
        self.ok('access', 'add-user', 'ada')
        self.ok('access', 'grant', 'readers', 'read')
        peer = json.loads(self.ok('region', 'show', '2', '--json'))['members'][0]['peer']
        before = state()
        for line, stdin, words in (
                ('put a 9', '', 'has a value of 1 bytes'), ('delete a', '', "delete the key 'a'"),
                ('delete-range a c', '', "2 raw keys, from 'a' to 'b'"),
                ('batch-put', 'a 9\nd 9\n', '2 pairs, 1 of them'), ('txn', 'put a 9\n', 'commit 1 writes'),
                ('gc --life 90m', '', '1h30m ago'),
                ('node replace n1 n2', '', 'remove n1'), ('node replicas 5', '', 'keep 5 replicas'),
                (f'region remove-peer 2 {peer}', '', 'the voter on store'),
                (f'region rebuild-peer 2 {peer} --json', '', '"dry_run":true'),
                ('keyspace set-state DEFAULT DISABLED', '', 'to DISABLED'), ('config set gc-life 1m', '', 'to 60000'),
                ('access remove-user ada', '', 'user ada'), ('access remove-role readers', '', '1 grants')):
            self.assertIn(words, self.ok(*line.split(), '--dry-run', stdin=stdin))
        self.assert_error(run('node', 'remove', 'n1', '--dry-run', at=self.at), 1, 'only 0 other nodes')
        self.assertEqual(state(), before)

    def test_batch_put_resumes_only_with_the_same_input_and_cluster(self):
        batch_put = ('batch-put', '--state', self.path('state'))
        self.assert_error(run(*batch_put, at=self.at, stdin=FAILS_AFTER_ONE_PAIR), 2, 'first 1 pairs')
        self.ok('put', 'a', 'newer')
        for at, text in ((self.at, 'a 9\nb 2\n'), (self.at, ''), (self.serving('other').address, 'a 1\nb 2\n')):
            self.assert_error(run(*batch_put, at=at, stdin=text), 1, 'nothing was written')
        for expected in ('a\tnewer\nb\t2\n', 'a\t1\nb\t2\n'):
            self.assertEqual(self.ok(*batch_put, stdin='a 1\nb 2\n'), '2 pairs written\n')
            self.assertEqual(self.ok('scan'), expected)

    def test_batch_put_does_not_skip_keys_that_are_gone(self):
        batch_put = ('batch-put', '--state', self.path('state'))
        self.assert_error(run(*batch_put, at=self.at, stdin=FAILS_AFTER_ONE_PAIR), 2, 'first 1 pairs')
        self.ok('delete', 'a')
        self.assert_error(run(*batch_put, at=self.at, stdin='a 1\nb 2\n'), 1, 'are gone')
        self.ok(*batch_put, stdin='a 1\nb 2\n')
        self.assertEqual(self.ok('scan'), 'a\t1\nb\t2\n')

    def start(self, *arguments):
        return self.enterContext(subprocess.Popen(command(*arguments, '--endpoint', self.at), bufsize=0,
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                  stderr=subprocess.PIPE))

    def test_a_signal_stops_bulk_commands_between_whole_pairs(self):
        writer = self.start('batch-put')
        # Writing begins once 64 MiB of a pipe are validated. Equal keys keep the requests small.
        for _ in range(70):
            writer.stdin.write(b'a ' + b'v' * 1_000_000 + b'\n')
        writer.stdin.write(b'b cut sh')
        writer.terminate()
        self.assertIn(b'To resume', writer.communicate(timeout=PATIENCE_SECONDS)[1])
        self.assertEqual((writer.returncode, self.ok('scan', '--key-only')), (-signal.SIGTERM, 'a\n'))

        reader = self.start('scan')
        self.assertEqual(reader.stdout.read(1), b'a')
        reader.terminate()
        output, errors = reader.communicate(timeout=PATIENCE_SECONDS)
        self.assertEqual((reader.returncode, len(output)), (-signal.SIGTERM, 1_000_002))
        self.assertIn(b"up to the key 'a'", errors)

    @without('keyspaces')  # The load generator writes keys of API V1.
    def test_a_benchmark_overwrites_only_its_own_values(self):
        bench = ('bench', '--keys', '10', '--key-bytes', '4', '--preload', '--warmup', '0', '--duration', '0.1')
        self.ok('put', '0007', 'v')
        self.assert_error(run(*bench, at=self.at), 1, 'key 0007', '--overwrite')
        self.assertIn('0000 to 0009', self.ok(*bench, '--overwrite', '--dry-run'))
        self.assertEqual(self.ok('scan'), '0007\tv\n')
        run(*bench, '--overwrite', at=self.at)  # So short a run may end without an operation, but it preloads.
        self.ok(*bench, '--dry-run', '--value-bytes', '9')
        self.ok(*bench, '--dry-run', '--seed', '2')
