"""Settings cannot make a cluster unusable: ranges, `config unset`, and stale stored values."""
import json
import pathlib
import re
import struct

from features import without
from harness import ClusterTest, crc32c, endpoints, run, wait_until

# A node runs with a flag outside its range, and warns, unless the flag is listed here.
REFUSED_ABOVE = {'br-log-flush-seconds', 'cluster-version', 'election-timeout-ms', 'gc-interval-ms', 'gc-life-ms',
                 'log-streams', 'max-scan-limit',
                 'log-disk-bytes'}
TOLERATED_BELOW = {'log-memory-bytes', 'max-entry-bytes', 'max-key-bytes', 'region-bytes', 'replace-after-seconds'}


def to_number(name, text):
    """Converts a bound such as 16MiB or 1m30s to the unit of the setting `name`."""
    units = {'': 1, 'B': 1, 'KiB': 1 << 10, 'MiB': 1 << 20, 'GiB': 1 << 30, 'TiB': 1 << 40, 'PiB': 1 << 50,
             'ms': 1, 's': 1000, 'm': 60_000, 'h': 3_600_000, 'd': 86_400_000}
    amount = sum(int(number) * units[unit] for number, unit in re.findall(r'(\d+)(\D*)', text))
    return amount // 1000 if name.endswith('-seconds') else amount


def ranges():
    """{name: (min, max)} of every numeric flag of `rutile serve`. A flag without a range is an error."""
    found = {}
    for option in re.split(r'\n(?=  -)', run('serve', '--help').stdout):
        if numeric := re.match(r'  --([\w-]+)(?:, \S+)* (NUMBER|SIZE|DURATION)', option):
            name, bounds = numeric[1], re.search(r'Range: (?:0 or )?(\w+) to (\w+)', ' '.join(option.split()))
            assert bounds, f'--{name} has no range; add one to src/config/declarations.cc'
            found[name] = (to_number(name, bounds[1]), to_number(name, bounds[2]))
    assert len(found) > 20, found
    return found


def cluster_settings():
    return re.findall(r'^(\S+) +(?:live|next start)', run('config', 'explain').stdout, re.M)


def as_flags(values):
    return [word for name, value in values.items() for word in (f'--{name}', str(value))]


def store_settings(node, values):
    """Writes a stopped node's SETTINGS file as another version might have left it."""
    body = bytes([100])  # The revision.
    for name, value in sorted(values.items()):
        for text in (f'config/{name}', value):
            body += bytes([len(text)]) + text.encode()
    pathlib.Path(node.directory, 'SETTINGS').write_bytes(
        b'rutile-settings 1\n' + struct.pack('<I', crc32c(body)) + body)


class SettingsTest(ClusterTest):
    def assert_works(self, at):
        wait_until('a write', lambda: run('put', 'k', 'v', at=at).returncode == 0)
        wait_until('a read', lambda: run('get', 'k', at=at).stdout == 'v\n')
        wait_until('a scan', lambda: run('scan', '--limit', '1', at=at).stdout == 'k\tv\n')

    def restart(self, node):
        node.kill()
        return node.start().await_listening()

    def warnings(self, at):
        return '\n'.join(json.loads(run('status', '--json', at=at).stdout)['warnings'])


@without('tiny-regions')  # These tests set region-bytes themselves.
class Ranges(SettingsTest):
    def test_a_flag_outside_its_range_is_refused_or_reported(self):
        for name, (low, high) in ranges().items():
            others = ('--max-entry-bytes', '64') if name == 'log-memory-bytes' else ()
            for value, is_refused in ((low - 1, name not in TOLERATED_BELOW), (high + 1, name in REFUSED_ABOVE)):
                with self.subTest(name=name, value=value):
                    result = run('config', 'check', '--data', self.path('data'), f'--{name}={value}', *others)
                    self.assert_error(result, 2 if is_refused else 0, f'--{name}', str(value))

    def test_an_alias_sets_the_same_flag(self):
        check = ('config', 'check', '--data', self.path('data'))
        self.assert_error(run(*check, '--cpus=4097'), 0, '--processors', '4097')
        self.assert_error(run(*check, '--slow-log-write-ms=86400001'), 0, '--late-log-ms', '86400001')
        self.assert_error(run(*check, '--hibernate-regions=maybe'), 2, '--quiet-groups')

    def test_config_set_refuses_values_outside_the_range(self):
        at, bounds = self.serving().address, ranges()
        for name in cluster_settings():
            values = (bounds[name][0] - 1, bounds[name][1] + 1) if name in bounds else ('nonsense',)
            for value in values:
                with self.subTest(name=name, value=value):
                    self.assert_error(run('config', 'set', '--', name, str(value), at=at), 2, name)
        for value in ('1\n', '\udcff', '0' * 100):
            self.assert_error(run('config', 'set', 'late-log-ms', value, at=at), 2, 'late-log-ms: the value')
        self.assertNotIn('(cluster', self.assert_ok(run('config', 'show', at=at)).stdout)

    @without('access', 'keyspaces')  # These need more than the lowest cluster version.
    def test_a_cluster_works_with_every_flag_at_its_lower_bound(self):
        nodes = self.serving_cluster(*as_flags({name: low for name, (low, _) in ranges().items()}))
        self.assert_works(endpoints(nodes))

    def test_a_node_works_with_every_flag_at_its_upper_bound(self):
        highest = {name: high for name, (_, high) in ranges().items()}
        reserve = highest.pop('disk-reserve-bytes')
        self.assert_works(self.serving('data', *as_flags(highest)).address)
        # No disk has that much room, so writes are refused by design. Settings still change.
        at = self.serving('full', '--disk-reserve-bytes', str(reserve)).address
        self.assert_ok(run('config', 'set', 'late-log-ms', '1', at=at))
        self.assert_ok(run('config', 'unset', 'late-log-ms', at=at))

    @without('access')  # Access control cannot be unset while a node has its flag.
    def test_settings_at_their_lower_bounds_work_and_can_be_unset(self):
        node = self.serving()
        at, names = node.address, cluster_settings()
        lowest = {name: low for name, (low, _) in ranges().items() if name in names}
        for name in sorted(lowest, reverse=True):  # max-entry-bytes must come before log-memory-bytes.
            self.assert_ok(run('config', 'set', name, str(lowest[name]), at=at))
        self.restart(node)
        self.assert_works(at)
        self.assert_ok(run('gc', at=at))
        self.assertEqual(self.warnings(at), '')

        # Now the default of the one conflicts with the stored value of the other.
        self.assert_ok(run('config', 'unset', 'max-entry-bytes', at=at))
        self.restart(node)
        self.assertIn('rutile config unset log-memory-bytes', self.warnings(at))
        for name in names:
            self.assert_ok(run('config', 'unset', name, at=at))
        self.assertEqual(self.warnings(at), '')

    def test_settings_that_conflict_are_refused(self):
        at, bounds = self.serving().address, ranges()
        self.assert_ok(run('config', 'set', 'log-memory-bytes', str(32 << 20), at=at))
        self.assert_error(run('config', 'set', 'max-entry-bytes', str(16 << 20), at=at), 2, 'four times')
        self.assert_ok(run('config', 'set', 'block-cache-bytes', str(bounds['block-cache-bytes'][1]), at=at))
        self.assert_error(run('config', 'set', 'log-memory-bytes', str(bounds['log-memory-bytes'][1]), at=at), 2,
                          'together')
        self.assert_error(run('config', 'set', 'disk-reserve-bytes', str(10**15), at=at), 2, 'refuse all writes')


class StaleSettings(SettingsTest):
    @without('access')  # It sets access-control itself.
    def test_a_node_ignores_and_reports_stored_values_that_it_cannot_run_with(self):
        node = self.serving()
        node.kill()
        unusable = {'max-entry-bytes': '8', 'max-key-bytes': '0', 'log-level': 'loud', 'log-memory-bytes': '5000',
                    'from-the-future': '1', 'access-control': 'audit'}
        store_settings(node, {**unusable, 'max-value-bytes': '3'})
        node.start().await_listening()
        self.assert_works(node.address)
        self.assert_error(run('put', 'k', 'long', at=node.address), 2, 'limit is 3')
        warnings = self.warnings(node.address)
        for name in unusable:
            self.assertIn(f'`rutile config unset {name}`', warnings)
            wait_until('the log to name it', lambda: f'`rutile config unset {name}`' in node.output())
        self.assert_error(run('config', 'unset', 'never-heard-of', at=node.address), 2, 'no setting')

    def test_a_small_entry_limit_does_not_apply_to_settings_and_users(self):
        at = self.serving('data', '--max-entry-bytes', '64').address
        self.assert_ok(run('access', 'grant', 'r' * 64, 'read', at=at))
        self.assert_ok(run('config', 'set', 'late-log-ms', '0' * 60, at=at))
        self.assert_ok(run('config', 'unset', 'late-log-ms', at=at))

    def test_a_node_starts_after_a_setting_that_its_flag_relied_on_is_unset(self):
        node = self.serving()
        self.assert_ok(run('config', 'set', 'max-entry-bytes', '10000', at=node.address))
        node.flags = ('--log-memory-bytes', '100000')
        self.restart(node)
        self.assert_ok(run('config', 'unset', 'max-entry-bytes', at=node.address))
        self.restart(node)
        self.assert_works(node.address)
        self.assertIn('max-entry-bytes is lowered to 25000', self.warnings(node.address))

    @without('access')  # It sets access-control itself.
    def test_a_node_without_the_secret_starts_only_once_access_control_is_unset(self):
        secret = self.file('secret', 'the-secret-of-this-cluster\n')
        nodes = self.serving_cluster('--secret-file', secret)
        at, away = endpoints(nodes), nodes[2]
        self.assert_works(at)
        self.assert_ok(run('config', 'set', 'access-control', 'on', '--token-file', secret, at=at))
        away.kill()
        away.flags = away.flags[:2]
        self.assertEqual(away.start().process.wait(), 2)
        self.assertIn('--secret-file', away.output())

        self.assert_ok(run('config', 'unset', 'access-control', '--token-file', secret, at=at))
        away.start().await_listening()
        wait_until('the node to catch up', lambda: (away.status() or {}).get('warnings') == [])
        self.assertEqual(away.stop(), 0)


class ElectionTimeout(SettingsTest):
    def test_a_peer_with_a_shorter_timeout_is_reported_and_the_cluster_keeps_serving(self):
        nodes = self.cluster()
        nodes[0].flags += ('--election-timeout-ms', '1500')
        for node in [node.start() for node in nodes]:
            node.await_listening()
        at = endpoints(nodes)
        self.assert_works(at)
        warning = 'store 2 has election-timeout-ms 1000 and this node has 1500'
        wait_until('the warning', lambda: f'node n1: {warning}' in self.warnings(at) and warning in nodes[0].output())
        self.assertNotIn('node n2', self.warnings(at))

        nodes[0].flags = nodes[1].flags
        self.restart(nodes[0])
        wait_until('the wait to be logged', lambda: 'wait_ms=500' in nodes[0].output())
        self.assert_works(at)
        self.assertEqual(self.warnings(at), '')
