"""`batch-put` with the dumps of other programs: it decodes them, refuses them or warns."""
import json
import time

from harness import ClusterTest, run

PRICES = {f'item/{n}': f'price {n}' for n in range(1, 51)}


def raw_scan(pairs):
    return ''.join(f'key: "z{key}", value: "{value}"\n' for key, value in pairs.items()) + \
        f'\nTotal scanned keys: {len(pairs)}\n'


class Dumps(ClusterTest):
    def setUp(self):
        super().setUp()
        self.at = self.shared_address()

    def load(self, *flags, stdin=''):
        return run('batch-put', *flags, at=self.at, stdin=stdin)

    def stored(self):
        return dict(line.split('\t') for line in self.assert_ok(run('scan', at=self.at)).stdout.splitlines())

    def test_a_raw_scan_is_refused_as_lines_and_decoded_as_a_dump(self):
        dump = self.file('dump', raw_scan(PRICES))
        self.assert_error(self.load(dump), 2, '--dump tikv-ctl')
        self.assert_error(self.load(dump, '--dump', 'tikv-ctl-v1ttl'), 2, 'dump:1', 'expiry time')
        self.assert_error(self.load(dump, '--dump', 'redis'), 2, 'tcli')
        self.assertEqual(self.stored(), {})
        loaded = self.assert_ok(self.load(dump, '--dump', 'tikv-ctl'), '50 pairs written\n')
        self.assertEqual(loaded.stderr, "first pair: key 'item/1', value 'price 1'\nrepeated keys: 0 of 50\n")
        self.assertEqual(self.stored(), PRICES)

    def test_the_keys_of_a_raw_scan_keep_their_expiry_times(self):
        def expiring(seconds):
            return 'v' + ''.join(f'\\{byte:03o}' for byte in int(time.time() + seconds).to_bytes(8, 'big'))
        dump = raw_scan({'gone': expiring(-9000), 'live': expiring(9000)})
        self.assert_error(self.load('--dump', 'tikv-ctl-v1ttl', '--state', self.path('state'), stdin=dump), 2,
                          '--state')
        self.assert_error(self.load('--dump', 'tikv-ctl-v1ttl', stdin=dump), 0, 'skipped records: 1')
        pair = json.loads(run('scan', '--ttl', '--json', at=self.at).stdout)
        self.assertEqual((pair['key'], pair['value']), ('live', 'v'))
        self.assertIn(pair['ttl'], range(8000, 9002))

    def test_a_backup_of_tcli_is_refused_as_csv_and_decoded_as_a_dump(self):
        backup = self.file('backup.csv', 'Key,Value\n' + ''.join(
            f"h'{key.encode().hex()}',h'{value.encode().hex()}'\n" for key, value in PRICES.items()))
        for flags in ((), ('--csv',)):
            self.assert_error(self.load(backup, *flags), 2, '--dump tcli')
        self.assertEqual(self.stored(), {})
        self.assert_ok(self.load(backup, '--dump', 'tcli'), '50 pairs written\n')
        self.assertEqual(self.stored(), PRICES)

    def test_a_log_is_stored_with_one_warning(self):
        loaded = self.assert_ok(self.load(stdin='a 1\na 2\na 3\nb 4\n'), '4 pairs written\n')
        self.assertRegex(loaded.stderr,
                         r'\Awarning: the keys mostly repeat.*\nfirst pair: .*\nrepeated keys: 1 of 2\n\Z')
        self.assertEqual(self.stored(), {'a': '3', 'b': '4'})

    def test_the_summary_in_json(self):
        loaded = self.load('--json', stdin='{"key":"a","value_hex":"ff"}\n' * 2)
        self.assertEqual(json.loads(loaded.stdout), {'written': 2, 'repeated_keys': 1, 'repeated_keys_estimated': False,
                                                     'first_pair': {'key': 'a', 'value_hex': 'ff'}})

    def test_a_footer_is_found_beyond_what_is_buffered(self):
        text = ''.join(f'item/{n}\t{"v" * 1_000_000}\n' for n in range(70)) + '(70 rows)\n'
        for flags, stdin in (((self.file('large', text),), ''), ((), text)):
            self.assert_error(self.load('--dry-run', *flags, stdin=stdin), 0,
                              "warning: pair 71 (key '(70'", 'repeated keys: 0 of 71')
