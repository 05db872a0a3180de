"""What commands print and read: JSON, CSV, prefixes, lists of regions, and the versions of nodes."""
import csv
import io
import json
import os
import pty
import re
import subprocess

import harness
import test_statistics
import wire
from features import keyspace_flags, selected, without
from harness import ClusterTest, endpoints, run, wait_until

WITHOUT_JSON = {
    'it prints nothing': (
        'put', 'delete', 'delete-range', 'access remove-user', 'access grant', 'access revoke', 'access remove-role',
        'access assign', 'access unassign'),
    'it prints only progress, and `node list --json` has the result': (
        'node drain', 'node remove', 'node replace', 'node resume', 'node replicas'),
    'it is a server': ('serve', 'playground'),
    'it is a shell': ('txn',),
    'its result is its exit code': ('config check', 'node accept-clock'),
    'its result is a file': ('debug-bundle', 'init', 'cert add-node', 'cert issue', 'cert renew'),
    'it prints a text in another language': ('tidb-sql', 'completion', 'man', 'help'),
    'it prints a report that a person must judge': ('recover', 'sim'),
}

ALL_BYTES = bytes(range(256))
AWKWARD = {b'': b'', b'key': b'value', b'a,b': b'"quoted", "twice"', b'lf\n': b'one\ntwo\n', b'crlf': b'one\r\ntwo\r',
           b' padded ': b' ', b'semi;colon\t': b'', b'\xef\xbb\xbfmark': b'\n\xef\xbb\xbf', 'Zürich'.encode(): b'\xfc',
           b'"': b'\xed\xa0\x80', ALL_BYTES: ALL_BYTES[::-1]}


def commands(*path):
    """Yields the name and the help of every command without subcommands."""
    text = subprocess.run([harness.binary, *path, '--help'], capture_output=True, text=True, check=True).stdout
    is_parent = re.search(r'^Usage:\s+.*COMMAND', text, re.M)
    for name in re.findall(r'^  ([a-z][a-z-]*)(?:, \S+)*  +\S', text, re.M) if is_parent else ():
        yield from commands(*path, name)
    if not is_parent:
        yield ' '.join(path), text


class OutputTest(ClusterTest):
    def json(self, *arguments):
        return json.loads(self.assert_ok(run(*arguments, '--json', at=self.at)).stdout)

    def json_lines(self, *arguments):
        lines = self.assert_ok(run(*arguments, '--json', at=self.at)).stdout.split('\n')
        return [json.loads(line) for line in lines[:-1]]


class Tree(ClusterTest):
    def test_every_command_has_json_or_a_reason(self):
        found = dict(commands())
        self.assertLessEqual({'get', 'copy', 'region list', 'backup verify', 'wal dump'}, set(found))
        lacking = {name for name, text in found.items() if not re.search(r'^ +--json\b', text, re.M)}
        self.assertEqual(lacking, {name for names in WITHOUT_JSON.values() for name in names} & set(found))


class Pairs(OutputTest):
    def setUp(self):
        super().setUp()
        self.at = self.shared_address()

    def binary(self, *arguments, stdin=b''):
        result = subprocess.run(harness.command(*arguments, '--endpoint', self.at), input=stdin, capture_output=True,
                                timeout=harness.PATIENCE_SECONDS)
        result.stderr = result.stderr.decode()
        return result

    def store(self, pairs):
        self.assert_ok(run('delete-range', '', '', '--unbounded', at=self.at))
        rows = ''.join(f'{key.hex()}\t{value.hex()}\n' for key, value in pairs.items())
        self.assert_ok(run('batch-put', '--format', 'hex', at=self.at, stdin=rows))

    def stored(self, *flags):
        rows = self.assert_ok(run('scan', '--format', 'hex', *flags, at=self.at)).stdout.splitlines()
        return dict(map(bytes.fromhex, row.split('\t')) for row in rows)

    def test_any_bytes_round_trip(self):
        self.store(AWKWARD)
        for flags in (['--csv'], ['--csv', '--no-header'], ['--csv', '--ttl'], ['--csv', '--format', 'escaped'],
                      ['--csv', '--spreadsheet'],
                      ['--json'], ['--json', '--ttl', '--format', 'hex']):
            printed = self.binary('scan', *flags).stdout
            self.store({})
            result = self.binary('batch-put', *flags, stdin=printed)
            self.assertNotIn('warning', result.stderr, flags)
            self.assertEqual(self.stored(), AWKWARD, flags)

    def test_a_spreadsheet_gets_no_formula(self):
        self.store({b'=k': b'@SUM(1)', b'a': b'x;=1+1', b'b': b' -1', b'c': b'\t+1', b'd': 'Zürich=1'.encode()})
        self.assertEqual(self.binary('scan', '--csv', '--spreadsheet').stdout.decode().splitlines()[1:],
                         [r'\x3dk,\x40SUM(1)', r'a,x\x3b=1+1', r'b,\x20-1', r'c,\x09+1', 'd,Zürich=1'])

    def test_a_terminal_gets_no_control_characters(self):
        value = b'\x1b[31m\xc2\x9b\r\nforged'
        self.store({b'key': value})
        self.assertEqual(self.binary('get', 'key').stdout, value + b'\n')
        script = b'put key \x1b[31m\nget key\nscan\n'
        for words, stdin in ((['get', 'key'], b''), (['scan'], b''), (['scan', '--csv'], b''), (['txn'], script),
                             (['cas', 'key', 'new', '--expect', 'other'], b'')):
            ours, theirs = pty.openpty()
            subprocess.run(harness.command(*words, '--endpoint', self.at), input=stdin, stdout=theirs, stderr=theirs,
                           timeout=harness.PATIENCE_SECONDS)
            shown = os.read(ours, 1 << 16)
            os.close(ours)
            os.close(theirs)
            self.assertIn(rb'\x1b[31m', shown, words)
            self.assertNotRegex(shown, rb'\x1b|\x9b|\r\r', words)
            if words == ['scan']:
                self.assertEqual(shown.count(b'\n'), 1)

    def test_other_parsers_read_the_same_pairs(self):
        self.store(AWKWARD)
        header, *rows = csv.reader(io.StringIO(self.binary('scan', '--csv').stdout.decode('latin-1'), newline=''))
        self.assertEqual(header, ['key', 'value'])
        self.assertEqual({key.encode('latin-1'): value.encode('latin-1') for key, value in rows}, AWKWARD)

        def field(pair, name):
            return pair[name].encode() if name in pair else bytes.fromhex(pair[name + '_hex'])
        self.assertEqual({field(pair, 'key'): field(pair, 'value') for pair in self.json_lines('scan')}, AWKWARD)
        self.assertEqual(self.json('get', 'Zürich'), {'key': 'Zürich', 'value_hex': 'fc'})
        self.assertEqual(self.json_lines('scan', '--prefix', 'key', '--key-only'), [{'key': 'key'}])

    def test_csv_as_spreadsheets_save_it(self):
        plain = 'key,value\na,"1\n2"\nü,\n'
        for text in (plain.encode('utf-8-sig'), plain.encode('utf-16'), plain[:-1].encode(),
                     'Value;KEY;;\r\n"1\n2";a;;\r\n;;;\r\n;ü;;\r\n'.encode(), 'key\tvalue\ra\t"1\n2"\rü\t\r'.encode(),
                     '\n"key","value","ttl"\n"a","1\n2",""\n"ü","","0"\n\n'.encode()):
            self.store({})
            self.assertNotIn('warning', self.binary('batch-put', '--csv', stdin=text).stderr)
            self.assertEqual(self.stored(), {b'a': b'1\n2', 'ü'.encode(): b''}, text)
        self.assert_ok(run('batch-put', '--csv', at=self.at, stdin='ttl,key,value\n9000,brief,v\n'))
        self.assertIn(self.json_lines('scan', '--prefix', 'brief', '--ttl')[0]['ttl'], range(1, 9001))

    def test_bad_input_names_its_line_and_writes_nothing(self):
        good = b'key,value\na,"1\n2"\n'
        for flag, text, message in (
                ('--csv', b'a,1\nb,2\n', '-:1: expected the header key,value'),
                ('--csv', b'key,value,note\n', "found the column 'note'"),
                ('--csv', b'key,key,value\n', 'each column once'),
                ('--csv', b'key,value,\na,1,2\n', '-:2: there is data in a column that has no name'),
                ('--csv', b'key,value,ttl\na,1,1h\n', "-:2: the TTL '1h'"),
                ('--csv', good + b'b,1,2\n', '-:4: expected 2 fields, found 3'),
                ('--csv', good + b'b\n', '-:4: expected 2 fields, found 1'),
                ('--csv', good + b'b,"open\nc,3\n', '-:4: a quoted field has no closing quote'),
                ('--csv', good + b'b,"x"y\n', '-:4: text follows a closing quote'),
                ('--csv', good + b'b, "x"\n', '-:4: a quote inside an unquoted field'),
                ('--csv', good + b',v\n', '-:4: the key is missing'),
                ('--csv', good + b'Z\xfcrich,v\n', 'is not UTF-8'),
                ('--csv', good + b'\xef\xbb\xbfkey,value\n', '-:4: a byte-order mark'),
                ('--json', b'{"key":"a","value":"1"}\n[]\n', '-:2: expected one JSON object'),
                ('--json', b'{"key":"a","value":1}\n', 'expected a string in the field "value"'),
                ('--json', b'{"key":"a","value":"1","ttl":-1}\n', 'whole number of seconds'),
                ('--json', b'{"key":"a","value":"1","tll":5}\n', 'unexpected field "tll"')):
            result = self.binary('batch-put', flag, stdin=text)
            self.assertEqual(result.returncode, 2, text)
            self.assertIn(message, result.stderr)
        self.assertEqual(self.stored(), {})

    def test_a_prefix_selects_exactly_its_keys(self):
        keys = [b'', b'a', b'a\xfe', b'a\xff', b'a\xff\xff', b'b', b'\xff', b'\xff\xff\x01']
        for prefix in (b'a', b'a\xff', b'\xff', b'\xff\xff', b'c'):
            self.store(dict.fromkeys(keys, b'v'))
            selected = [key for key in keys if key.startswith(prefix)]
            self.assertEqual(list(self.stored('--prefix', prefix.hex())), selected)
            self.assertEqual(list(self.stored('--prefix', prefix.hex(), '--reverse')), selected[::-1])
            self.assert_ok(run('delete-range', '--prefix', prefix.hex(), '--format', 'hex', at=self.at))
            self.assertEqual(list(self.stored()), [key for key in keys if key not in selected])
        for arguments in (['--prefix', ''], ['--prefix', '', '--unbounded'], ['--unbounded'], ['a', '--unbounded'],
                          ['a', 'b', '--prefix', 'a'], []):
            self.assert_error(run('delete-range', *arguments, at=self.at), 2)
        self.assertEqual(list(self.stored()), keys)

    def test_cas_prints_the_previous_value(self):
        self.assertEqual(self.json('cas', 'k', '1'), {'swapped': True})
        refused = run('cas', 'k', '2', '--json', at=self.at)
        self.assertEqual((refused.returncode, json.loads(refused.stdout)), (1, {'swapped': False, 'previous': '1'}))


class Administration(OutputTest):
    @without('keyspaces')  # It chooses the API version itself.
    def test_keyspaces_need_api_v2(self):
        self.assert_error(run('keyspace', 'create', 'shop', at=self.serving('v1').address), 1, '--api-version v2')
        self.at = self.serving('v2', '--api-version', 'v2').address
        self.assertEqual(self.json('keyspace', 'create', 'shop'), {'id': 1, 'name': 'shop'})
        shop = self.json('keyspace', 'set-state', 'shop', 'DISABLED')
        self.assertEqual(shop, {'id': 1, 'name': 'shop', 'state': 'DISABLED'})
        self.assertIn(shop, self.json('keyspace', 'list')['keyspaces'])

    def test_results_are_json(self):
        node = self.serving()
        self.at = node.address
        self.assert_ok(run('put', 'k', 'v', at=self.at))
        wait_until('the cluster version', lambda: not node.status()['cluster_version_held_by'])
        self.assertRegex(self.json('access', 'add-user', 'ada', '--token')['token'], '^[0-9a-f]{64}$')
        in_keyspace = keyspace_flags(selected())
        self.assert_ok(run('access', 'grant', 'readers', 'read', '--prefix', 'ü', *in_keyspace, at=self.at))
        policy = self.json('access', 'show')
        self.assertIn({'name': 'ada', 'authentication': 'token', 'roles': []}, policy['users'])
        grant = {'right': 'read', 'prefix': r'\xc3\xbc', 'keyspace': in_keyspace[-1] if in_keyspace else None}
        self.assertIn({'name': 'readers', 'grants': [grant]}, policy['roles'])
        self.assertIn(self.json('config', 'explain', 'gc-life-ms'), self.json('config', 'explain')['settings'])
        self.assertEqual(self.json('config', 'set', 'gc-life-ms', '700000'), self.json('config', 'show', 'gc-life-ms'))
        self.assertGreater(int(self.json('gc')['safe_point']), 0)
        self.assertIn('hot', self.json('status', '--hot'))

        backups = self.path('backups')
        created = self.json('backup', 'create', backups)
        self.assertEqual((created['pairs'], self.json('backup', 'list', backups)['backups']), (1, [created]))
        self.assertEqual(self.json('backup', 'verify', backups)['damage'], [])
        self.assertEqual(self.json('backup', 'restore', backups, '--overwrite')['backup'], created['id'])
        self.assertGreater(int(self.json('backup', 'archive', backups, '--once')['id']), int(created['id']))
        self.assertEqual(self.json('backup', 'prune', backups, '--keep', '1')['backups'], 0)

        node.stop()
        self.assertEqual(self.json_lines('wal', 'verify', '--data', node.directory)[-1]['kind'], 'clean')
        other = run('wal', 'verify', '--data', node.directory, '--name', 'n9', '--json').stdout.splitlines()
        self.assertEqual([json.loads(other[i])['kind'] for i in (0, -1)], ['other-node', 'damaged'])
        exported = self.json('wal', 'export', '--data', node.directory, '--region', '1', '--out', self.path('log'))
        self.assertEqual(exported['entries'], exported['last'] - exported['first'] + 1)


class Regions(OutputTest):
    def regions(self, *flags):
        return self.json_lines('region', 'list', *flags, *harness.features.keyspace_flags(harness.enabled.names))

    @without('keyspaces', 'tiny-regions', 'access')  # The last node runs without placement.
    def test_keys_without_a_known_region_are_reported(self):
        first = self.serving('n1', '--replicas', '1')
        self.assert_ok(run('put', 'k', 'v', at=first.address))
        second = self.serving('n2', '--join', first.address, name='n2')
        wait_until('the routes', lambda: run('region', 'list', '--json', at=second.address).stdout)
        self.assertEqual(self.assert_ok(run('region', 'list', at=second.address)).stderr, '')
        first.kill()
        second.kill()
        second.start().await_listening()  # It has no replica of the region, and no leader reports it.
        listed = self.assert_ok(run('region', 'list', '--json', '--prefix', 'k', at=second.address), '')
        self.assertIn('no leader has reported a region for the range ["k", "l")', listed.stderr)
        self.assertEqual(test_statistics.request(second, 'GET', '/pd/api/v1/regions/replicated?startKey=6b&endKey=6c'),
                         (200, 'INPROGRESS'))

    @without('tiny-regions')
    def test_regions_are_listed_in_pages_and_filtered(self):
        self.at = self.serving().address
        keys = [f'k{i:04}' for i in range(1100)]
        wire.split_at(self.at, keys)
        wait_until('all routes', lambda: [region['start_key'] for region in self.regions()] == ['', *keys])
        self.assertEqual([region['start_key'] for region in self.regions('--prefix', 'k010')], keys[99:110])
        self.assertEqual([region['end_key'] for region in self.regions('--start', 'k0005x', '--end', 'k0007')],
                         ['k0006', 'k0007'])
        self.assertEqual(len(self.regions('--limit', '1050', '--node', 'n1', '--leader', '1')), 1050)
        self.assert_error(run('region', 'list', '--node', 'n9', at=self.at), 1, 'there is no node n9')

        shown = self.json('region', 'show', '--key', 'k1077x')
        self.assertEqual((shown['start_key'], shown['end_key'], shown['leader']), ('k1077', 'k1078', 'n1'))
        self.assertRegex(run('region', 'show', str(shown['region']), at=self.at).stdout, r'\n\d+ +1 +n1 +leader\n')
        self.assertRegex(run('region', 'list', at=self.at).stdout, rf'\n{shown["region"]} .* n1 +n1 +\[".*k107')
        self.assert_error(run('region', 'show', '999999', at=self.at), 1, 'region 999999')
        self.assert_error(run('region', 'show', at=self.at), 2, 'REGION or --key')
        replicas = self.json('status', '--key', 'k1077x')['nodes'][0]['status']['replicas']
        self.assertEqual([replica['region'] for replica in replicas], [shown['region']])
        self.assertIn(shown['region'], self.json('region', 'split', str(shown['region']), '--at', 'k1077m')['regions'])

    @without('tiny-regions')
    def test_the_largest_region_comes_first(self):
        self.at = self.serving().address
        wire.split_at(self.at, ['b', 'c'])
        self.assert_ok(run('batch-put', at=self.at, stdin=''.join(f'b{i}\t{i:01000}\n' for i in range(2000))))
        wait_until('its size', lambda: [(region['start_key'], region['bytes'] > 0)
                                        for region in self.regions('--sort', 'size', '--limit', '1')] == [('b', True)])


class Versions(OutputTest):
    def test_a_dead_node_keeps_its_version(self):
        nodes = self.serving_cluster()
        self.at = endpoints(nodes)
        release = run('--version').stdout.split()[1]
        wait_until('health', lambda: run('status', at=self.at).returncode == 0)
        wait_until('all versions', lambda: {member['rutile_version'] for node in nodes
                                            for member in node.status()['members']} == {release})
        self.assertEqual({(node['rutile_version'], node['version']) for node in self.json('node', 'list')['nodes']},
                         {(release, '8.5.0')})
        build = re.escape(release) + r'(\+[0-9a-f]{8})?\n'
        self.assertRegex(run('status', at=self.at).stdout,
                         r'\Ahealth: +healthy.*\nnodes: +3 of 3 responding\nregions: +\d+.*\nversion: +' + build)
        nodes[2].kill()
        status = run('status', at=self.at).stdout
        self.assertRegex(status, r'\Ahealth: +not healthy, \d+ problem.*\nnodes: +2 of 3 responding\n')
        self.assertRegex(status, r'\nn3 +\S+ +down +version ' + build)
        self.assertRegex(run('node', 'list', at=self.at).stdout, r'\nn3 .* ' + build)
        self.assert_error(run('status', '--region', '99', at=self.at), 3, 'no reachable node')
