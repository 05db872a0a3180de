"""Pairs by the thousand: `scan` and `batch-put` as a copy of a cluster, and files as people save them."""
import os
import subprocess

import harness
from harness import ClusterTest, run


def saved(text):
    """The same text as editors and systems save it, by what they are called."""
    return {
        'as it is': text.encode(),
        'without the last line end': text.encode().rstrip(b'\n'),
        'a byte-order mark': text.encode('utf-8-sig'),
        'Windows': text.replace('\n', '\r\n').encode('utf-8-sig'),
        'an old Macintosh': text.replace('\n', '\r').encode(),
        'UTF-16': text.replace('\n', '\r\n').encode('utf-16'),
        'UTF-16, big endian': b'\xfe\xff' + text.encode('utf-16-be'),
        'blank lines': ('\n' + text.replace('\n', '\n\n') + '  \n').encode(),
    }


class Copies(ClusterTest):
    def command(self, *arguments, at, stdin=b'', stdout=subprocess.PIPE):
        """As run(), of bytes."""
        return subprocess.run(harness.command(*arguments), input=stdin, stdout=stdout, stderr=subprocess.PIPE,
                              env={**os.environ, 'RUTILE_ENDPOINTS': at}, timeout=harness.PATIENCE_SECONDS,
                              check=False)

    def test_any_bytes_arrive_as_they_were(self):
        first = self.serving('first', '--allow-empty-values', 'true').address
        second = self.serving('second', '--allow-empty-values', 'true').address
        pairs = {bytes([byte]) + key: value for byte in range(256)
                 for key, value in ((b'', b''), (b' two words', bytes([byte])), (b'\t\r\n', b'\r\n' + bytes([byte, byte])))}
        pairs |= {b'many%05d' % i: b'v' * (i % 300) for i in range(2500)}
        lines = ''.join(f'{key.hex()}\t{value.hex()}\n' for key, value in sorted(pairs.items()))
        written = self.command('batch-put', '--format', 'hex', at=first, stdin=lines.encode())
        self.assertEqual(written.stdout, b'%d pairs written\n' % len(pairs), written.stderr)

        for form in ('escaped', 'hex'):
            with self.subTest(form=form):
                copy = self.command('scan', '--format', form, at=first)
                self.assertEqual((copy.returncode, copy.stderr), (0, b''))
                written = self.command('batch-put', '--format', form, at=second, stdin=copy.stdout)
                self.assertEqual(written.stdout, b'%d pairs written\n' % len(pairs), written.stderr)
                self.assert_ok(run('scan', '--format', 'hex', at=second), lines)
                self.assert_ok(run('delete-range', '', '', '--unbounded', at=second))
        self.assert_ok(run('scan', '--format', 'hex', '--reverse', at=first),
                       ''.join(reversed(lines.splitlines(keepends=True))))
        # As text not all of them would, and that is said.
        text = self.command('scan', at=first)
        self.assertEqual(text.returncode, 0)
        self.assertIn(b'--format escaped is exact', text.stderr)

    def test_times_to_live_are_copied(self):
        first, second = self.serving('first').address, self.serving('second').address
        self.assert_ok(run('put', 'for a while', 'v', '--ttl', '5000', at=first))
        self.assert_ok(run('batch-put', at=first, stdin=''.join(f'k{i:03} v\n' for i in range(300))))
        copy = self.assert_ok(run('scan', '--ttl', '--format', 'escaped', at=first)).stdout
        self.assertRegex(copy, r'^for a while\tv\t(4\d\d\d|5000)\nk000\tv\t0\n')
        self.assert_ok(run('batch-put', '--ttl', '--format', 'escaped', at=second, stdin=copy), '301 pairs written\n')
        again = self.assert_ok(run('scan', '--ttl', '--format', 'escaped', at=second)).stdout
        self.assertRegex(again, r'^for a while\tv\t(4\d\d\d|5000)\n')
        self.assertEqual(again.split('\n')[1:], copy.split('\n')[1:])
        self.assert_error(run('batch-put', '--ttl', at=second, stdin=copy), 2, '--ttl', 'escaped')
        self.assert_error(run('batch-put', '--format', 'escaped', at=second, stdin=copy), 2, '--ttl', '-:1:')

    def test_all_pairs_unless_there_is_a_limit(self):
        at = self.serving().address
        lines = [f'k{i:04}\tv\n' for i in range(1500)]
        self.assert_ok(run('batch-put', at=at, stdin=''.join(lines)), '1500 pairs written\n')
        self.assert_ok(run('scan', at=at), ''.join(lines))
        self.assert_ok(run('scan', 'k0100', 'k1300', at=at), ''.join(lines[100:1300]))
        self.assert_ok(run('scan', 'k1300', 'k0100', '--reverse', at=at), ''.join(reversed(lines[100:1300])))
        self.assert_ok(run('scan', '--limit', '1200', at=at), ''.join(lines[:1200]))
        self.assert_ok(run('scan', '--limit', '0', at=at), '')
        told = run('scan', '--progress', at=at)
        self.assertIn('1500 pairs', told.stderr)

    def test_transactions_list_all_pairs_too(self):
        at = self.serving().address
        lines = [f'k{i:04}\tv\n' for i in range(1200)]
        script = 'begin\n' + ''.join('put ' + line.replace('\t', ' ') for line in lines) + 'commit\n'
        self.assert_ok(run('txn', at=at, stdin=script))
        self.assert_ok(run('txn', at=at, stdin='scan\n'), ''.join(lines))
        self.assert_ok(run('txn', at=at, stdin='rscan k0050 k1150\n'), ''.join(reversed(lines[50:1150])))
        self.assert_ok(run('txn', '--limit', '1100', at=at, stdin='scan\n'), ''.join(lines[:1100]))

    def test_of_two_pairs_with_one_key_the_later_stays(self):
        at = self.serving().address
        self.assert_ok(run('batch-put', at=at, stdin='k 2\nk 1\n'), '2 pairs written\n')
        self.assert_ok(run('get', 'k', at=at), '1\n')

    def test_output_that_cannot_be_written(self):
        at = self.serving().address
        self.assert_ok(run('batch-put', at=at, stdin=''.join(f'k{i:04}\tv\n' for i in range(2000))))
        for command in (('scan',), ('get', 'k0000'), ('status', '--json'), ('--help',), ('scan', '--help'), ('--version',),
                        ('serve', '--check-config')):
            with self.subTest(command=command), open('/dev/full', 'wb') as full:
                failed = self.command(*command, at=at, stdout=full)
                self.assertEqual(failed.returncode, 1, failed.stderr)
                self.assertIn(b'the output cannot be written: No space left on device', failed.stderr)
        reading, writing = os.pipe()
        os.close(reading)
        failed = self.command('scan', at=at, stdout=writing)
        os.close(writing)
        self.assertEqual(failed.returncode, 1, failed.stderr)
        self.assertIn(b'the output cannot be written: Broken pipe', failed.stderr)
        # A connection must not get its number, and the pairs.
        closed = subprocess.run(['sh', '-c', 'exec "$@" >&-', 'sh', *harness.command('scan')],
                                env={**harness.enabled.environment, 'RUTILE_ENDPOINTS': at},
                                stderr=subprocess.PIPE, timeout=harness.PATIENCE_SECONDS, check=False)
        self.assertEqual(closed.returncode, 1, closed.stderr)
        self.assertEqual(closed.stderr, b'error: the output cannot be written: it is closed\n')

    def test_zero_bytes_are_printed_too(self):
        at = self.serving().address
        self.assert_ok(run('put', '--format', 'escaped', 'k', 'a\\x00b', at=at))
        self.assertEqual(self.command('get', 'k', at=at).stdout, b'a\0b\n')
        self.assertEqual(self.command('scan', at=at).stdout, b'k\ta\0b\n')
        self.assertEqual(self.command('cas', 'k', 'v', '--expect', 'w', at=at).stderr,
                         b'error: not swapped: the value is a\0b\n')
        self.assertEqual(self.command('txn', at=at, stdin=b'get x\0y\n').stderr, b'error: key not found: x\0y\n')
        for answer in (b'', b'error: already-exists: the key exists, key x\0y\n'):
            self.assertEqual(self.command('txn', at=at, stdin=b'insert x\0y v\0w\n').stderr, answer)
        self.assertEqual(self.command('txn', at=at, stdin=b'scan\n').stdout, b'x\0y\tv\0w\n')

    def test_pairs_in_files_as_people_save_them(self):
        at = self.serving().address
        text = 'größe\t10 cm\nname\t上海\n'
        for how, content in saved(text).items():
            with self.subTest(how=how):
                with open(self.path('pairs'), 'wb') as file:
                    file.write(content)
                self.assert_ok(run('batch-put', self.path('pairs'), at=at), '2 pairs written\n')
                self.assert_ok(run('scan', at=at), text)
                self.assert_ok(run('delete-range', '', '', '--unbounded', at=at))

    def test_scripts_of_transactions_as_people_save_them(self):
        at = self.serving().address
        for how, content in saved('begin\nput größe 10 cm\nput name x\ncommit\n').items():
            with self.subTest(how=how):
                done = self.command('txn', at=at, stdin=content)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assert_ok(run('txn', at=at, stdin='scan\n'), 'größe\t10 cm\nname\tx\n')
                self.assert_ok(run('txn', at=at, stdin='delete größe\ndelete name\n'))

    def test_what_can_be_read_in_two_ways_writes_nothing(self):
        at = self.serving().address
        path = self.path('pairs')
        for content, words in (('a 1\nb 2\r\n', (':2', 'CR LF', 'escaped')),
                               ('a 1\ntwo words\t2\n', (':2', 'which of them ends the key')),
                               ('a 1\n b 2\n', (':2', 'begins with a space')),
                               ('a 1\n\ufeffb 2\n', (':2', 'byte-order mark'))):
            with self.subTest(content=content):
                with open(path, 'wb') as file:
                    file.write(content.encode())
                self.assert_error(run('batch-put', path, at=at), 2, path, *words)
        # Also where the mistake comes after more than is held in memory.
        with open(path, 'w', encoding='utf-8') as file:
            for i in range(70):
                file.write(f'{i} ' + 'v' * 1000000 + '\n')
            file.write('lonely\n')
        self.assert_error(run('batch-put', path, at=at), 2, path + ':71', 'expected a key')
        self.assert_ok(run('scan', at=at), '')
