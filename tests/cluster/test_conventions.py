"""Commands take units, URLs and the usual aliases, and say promptly when they cannot connect."""
import json
import os
import subprocess
from unittest import mock

import harness
from features import keyspace_flags, without
from harness import PATIENCE_SECONDS, ClusterTest, command, free_port, run


def url(address):
    return f'{"https" if "tls" in harness.enabled.names else "http"}://{address}'


class Units(ClusterTest):
    def test_settings_take_units_and_are_stored_as_numbers(self):
        config = self.file('rutile.toml', 'gc-life = "1h30m"\nmax-value-bytes = "1.5MiB"\nlate-log-ms = 700\n')
        at = self.serving('data', '--config', config, '--block-cache-size', '64MB', '--merge-after-seconds=7d').address
        self.assert_ok(run('config', 'set', 'slow-request', '2.5s', at=at))
        self.assert_ok(run('config', 'set', 'max-key-bytes', '4KiB', at=at))
        settings = json.loads(self.assert_ok(run('config', 'show', '--json', at=at)).stdout)['n1']
        for name, value in {'gc-life-ms': 5_400_000, 'max-value-bytes': 3 << 19, 'late-log-ms': 700,
                            'block-cache-bytes': 64 << 20, 'merge-after-seconds': 604_800, 'slow-request-ms': 2500,
                            'max-key-bytes': 4096}.items():
            self.assertEqual(settings[name]['value'], str(value), name)
        for name, value, words in (('gc-life', '5000', 'add a unit'), ('gc-life', '31d', 'the range is'),
                                   ('region-size', '3h', 'unit of duration')):
            self.assert_error(run('config', 'set', name, value, at=at), 2, words)

    def test_a_value_that_would_change_its_meaning_is_rejected(self):
        check = ('config', 'check', '--data', self.path('data'))
        for flag, words in {'--gc-life=5000': 'add a unit', '--merge-after=1500ms': 'whole number of seconds',
                            '--gc-life-ms=-1h': 'negative', '--gc-life-ms=999999d': 'too large',
                            '--max-key-size=1.1KiB': 'whole number of bytes'}.items():
            self.assert_error(run(*check, flag), 2, words)
        self.assert_ok(run(*check, '--merge-after', '0'))
        for text, words in {'gc-life = 5000': 'add a unit', 'gc-life-ms = "1GiB"': 'unit of size',
                            'late-log-ms = 700\ngc-life=3h': 'put quotes around',
                            'gc-life = "1h"\ngc-life-ms = 5000': 'another name'}.items():
            self.assert_error(run(*check, '--config', self.file('bad.toml', text)), 2, 'bad.toml:', words)
        with mock.patch.dict(os.environ, RUTILE_TIMEOUT_MS='1MiB'):
            self.assert_error(run('get', 'k', at=f'127.0.0.1:{free_port()}'), 2, 'unit of size')


class Connections(ClusterTest):
    def test_urls_aliases_and_flags_before_the_command(self):
        node = self.node('data')
        node.listen = url(node.address)
        node.flags = ('--cluster', f'n1={node.listen}/')
        at = node.start().await_listening().address
        self.assert_ok(run('put', 'k', 'v', '--pd', url(at), '--timeout', '2m'))
        self.assert_ok(run('get', 'k', at=f'{url(at)}/, {at}'), 'v\n')
        self.assert_ok(run('--endpoint', url(at), 'del', 'k', *keyspace_flags(harness.enabled.names)))
        self.assert_error(run('get', 'k', at=at), 1)
        self.assert_ok(run('node', f'--endpoint={at}', 'resume', url(at)))
        self.assert_ok(run('serve', '--check-config', '--data-dir', self.path('other'), '--join', url(at)))
        self.assert_ok(run('__parse', 'unsafe-recover', 'n2'))

    @without('tls')
    def test_https_never_falls_back_to_plaintext(self):
        nobody = f'https://127.0.0.1:{free_port()}'
        for arguments in (('get', 'k'), ('status',), ('bench',)):
            self.assert_error(run(*arguments, at=nobody), 2, 'https://', '--tls-ca')
        self.assert_error(run('config', 'check', '--data', self.path('data'), '--join', nobody), 2, '--tls-cert')

    @without('tls')
    def test_a_url_with_a_path_is_rejected(self):
        nobody = f'http://127.0.0.1:{free_port()}/pd/api/v1'
        self.assert_error(run('get', 'k', at=nobody), 2, '--endpoint', "remove '/pd/api/v1'")
        self.assert_error(run('config', 'check', '--data', self.path('data'), '--join', nobody), 2, '--join', 'no path')

    def test_refused_connections_are_named(self):
        first, second = (f'127.0.0.1:{free_port()}' for _ in range(2))
        for arguments in (('get', 'k'), ('txn',), ('config', 'show'), ('bench',), ('backup', 'create', self.path('b'))):
            self.assert_error(run(*arguments, at=f'{first},{second}'), 3,
                              f'cannot connect to {first} (Connection refused), {second} (Connection refused)')
        self.assert_error(run('status', at=first), 3, f'cannot connect to {first}')

    def test_a_command_with_a_timeout_waits_for_a_node_to_start(self):
        node = self.node('data')
        with subprocess.Popen(command('put', 'k', 'v', '--endpoint', node.address, '--timeout', '2m')) as waiting:
            # A command without a timeout starts later and gives up.
            self.assert_error(run('get', 'k', at=node.address), 3, 'cannot connect')
            node.start()
            self.assertEqual(waiting.wait(PATIENCE_SECONDS), 0)

    @without('keyspaces')  # The load generator writes keys of API V1.
    def test_bench_works_with_tls_and_access_control(self):
        at = self.serving().address
        self.assert_ok(run('put', 'k', 'v', at=at))
        for api in ('unary', 'batch'):
            result = run('bench', '--api', api, '--duration', '1.5s', '--warmup', '0', '--value-size', '1KiB',
                         '--concurrency', '4', '--keys', '16', '--json', at=url(at))
            self.assertEqual(json.loads(self.assert_ok(result).stdout)['value_bytes'], 1024)
