"""`rutile config import`, and the messages that share its table of TiKV's and PD's settings."""
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import tomllib
import urllib.request

import harness
from certificates import TlsTest
from features import NAMES, without
from harness import PATIENCE_SECONDS, free_port, run, wait_until

KEY = '5f' * 32
ENCRYPTED = '[security.encryption]\ndata-encryption-method = "aes128-ctr"\n[security.encryption.master-key]\n'
MEMBERS = 'cluster=a=h1:20160,b=h2:20160,c=h3:20160'


@without(*NAMES)
class ImportTest(TlsTest):
    def setUp(self):
        super().setUp()
        self.out = pathlib.Path(self.path('rutile.toml'))

    def run_import(self, *flags, **files):
        self.out.unlink(missing_ok=True)
        inputs = [word for name, text in files.items() for word in (f'--{name}', self.file(f'{name}.toml', text))]
        return run('config', 'import', '--out', str(self.out), *inputs, *flags)

    def imported(self, *flags, **files):
        self.assert_ok(self.run_import(*flags, **files))
        return tomllib.loads(self.out.read_text())

    def outcomes(self, *flags, **files):
        report = json.loads(self.assert_ok(self.run_import('--json', *flags, **files)).stdout)
        return [(one['name'], one['outcome']) for one in report['inputs']]


class Values(ImportTest):
    def test_values_are_converted(self):
        for program, text, expected in (
                ('tikv', 'storage.block-cache.capacity = "1GB"', {'block-cache-bytes': '1GiB'}),
                ('tikv', '"storage.block_cache.capacity" = 1048576', {'block-cache-bytes': '1MiB'}),
                ('tikv', 'storage.block-cache.capacity = "0B"', {}),
                ('tikv', 'storage.reserve-space = "0.3 KB"', {'disk-reserve-bytes': '307B'}),
                ('tikv', 'rocksdb.defaultcf.block-cache-size = "96MB"\nrocksdb.lockcf.block-cache-size = "32M"',
                 {'block-cache-bytes': '128MiB'}),
                ('tikv', 'rocksdb.defaultcf.block-cache-size = "96MB"\nstorage.block-cache.capacity = "64MB"',
                 {'block-cache-bytes': '64MiB'}),
                ('tikv', 'raftstore.region-split-size = "96MB"', {'region-bytes': '96MiB'}),
                ('tikv', 'raftstore.raft-entry-max-size = "1GB"', {'max-entry-bytes': '128MiB'}),
                ('tikv', 'raftstore.raft-base-tick-interval = "200ms"', {'election-timeout-ms': '2s'}),
                ('tikv', '[raftstore]\nraft-base-tick-interval = "0.5s"\nraft-election-timeout-ticks = 6',
                 {'election-timeout-ms': '3s'}),
                ('tikv', '[pessimistic-txn]\nin-memory-peer-size-limit = "1MB"\nin-memory = false',
                 {'memory-locks-bytes': '0B'}),
                ('tikv', '[raftstore]\nhibernate-regions = false\nmax-apply-unpersisted-log-limit = 9',
                 {'quiet-groups': False, 'apply-before-durable': True}),
                ('tikv', 'log-level = "trace"', {'log-level': 'debug'}),
                ('tikv', 'log-level = "trace"\nlog.level = "warning"', {'log-level': 'warn'}),
                ('tikv', 'server.labels = {zone = "a", host = "h"}', {'label': 'host=h,zone=a'}),
                ('tikv', '[storage]\napi-version = 2\nenable-ttl = true', {'api-version': 'v2'}),
                ('tikv', 'storage.data-dir = \'a "b"\\c\'', {'data': 'a "b"\\c'}),
                ('tikv', ENCRYPTED + 'type = "file"\npath = "/k"', {'encryption-key-file': '/k'}),
                ('tikv', '[security.encryption.master-key]\ntype = "file"\npath = "/k"', {}),
                ('pd', ENCRYPTED + 'type = "file"\npath = "/k"', {'encryption-key-file': '/k'}),
                ('pd', '[schedule]\nmax-store-down-time = "1h30m"\nsplit-merge-interval = "0s"',
                 {'replace-after-seconds': '1h30m', 'merge-after-seconds': '1s'}),
                ('pd', '\ufeff[replication]\r\nmax-replicas = 5\r\n', {'replicas': 5})):
            with self.subTest(text):
                self.assertEqual(self.imported(**{program: text}), expected)

    def test_every_input_is_accounted_for(self):
        self.assertEqual(self.outcomes(
            '--tikv-flags', '-L warn --colour red',
            tikv='log.level = "info"\nnovel.key = 1\nrocksdb.defaultcf.ttl = "1d"\nraft-engine.memory-limit = "1MB"\n'
                 'storage.block-cache.capacity = "45%"\nslow-log-threshold = "soon"\n',
            pd='log.level = "error"\nschedule.leader-schedule-limit = 8\n[[schedule.schedulers]]\ntype = "a"\n'
               '[[schedule.schedulers]]\ntype = "b"\n'), [
            ('log.level', 'not needed'), ('novel.key', 'unsupported'), ('rocksdb.defaultcf.ttl', 'not needed'),
            ('raft-engine.memory-limit', 'unsupported'), ('storage.block-cache.capacity', 'unsupported'),
            ('slow-log-threshold', 'unsupported'), ('-L', 'translated'), ('--colour', 'unsupported'),
            ('log.level', 'not needed'), ('schedule.leader-schedule-limit', 'command'),
            ('schedule.schedulers.type', 'unsupported'), ('schedule.schedulers.type', 'unsupported')])

    def test_command_lines_in_every_form(self):
        for text in (
                '--addr h:1 --labels zone=a host=b -s /d',
                '-Ah:1 --label=zone=a --label host=b --store "/d"',
                'command:\n  - --addr=h:1\n  - "--labels=zone=a,host=b"  # It\'s here.\n  - --data-dir\n  - /d\n',
                'command: >\n  --addr=h:1\n  --labels=zone=a,host=b\n  --data-dir=/d\n',
                'command: ["/tikv-server", "--addr", "h:1",\n "--labels=zone=a,host=b", --data-dir=/d]',
                'command: >\n  /tikv-server --addr=h:1\n  --labels=zone=a,host=b\n  --data-dir=/d\n',
                'command: [/tikv-server, --addr=h:1]\nargs:\n- "-s /d --labels zone=a"\n- --labels=host=b\n',
                'command: "--addr h:1 --labels zone=a,host=b -s /d"',
                'sh -c "exec /tikv-server --addr $${HOST}:1 --labels zone=a,host=b -s ${DIR:-/d}"',
                '#!/bin/bash\nset -e\nexport D=/d\nexec bin/tikv-server \\\n --addr "{{ HOST }}:1" \\\n'
                ' --labels zone=a,host=b --data-dir "$D" 2>> log\n',
                'A="--addr=h:1 -s /d"\necho "starting tikv-server ..."\necho "/tikv-server $A"\n'
                'exec /tikv-server ${A} --labels zone=a,host=b\n',
                '[Service]\r\nEnvironment="MORE=-s /d" HOST=other\r\nExecStart=/bin/tikv-server --addr $(HOST):1 \\\r\n'
                '  --labels zone=a,host=b $MORE\r\nRestart=always\r\n'):
            with self.subTest(text):
                self.assertEqual(self.imported('--tikv-flags', text, '--env', 'HOST=h'),
                                 {'listen': 'h:1', 'label': 'zone=a,host=b', 'data': '/d'})

    def test_a_command_line_that_is_not_understood_is_refused(self):
        for text, words in (('[Service]\nExecStart=/bin/bash -c "/deploy/run_tikv.sh"\n', 'the script that runs'),
                            ('ExecStart=/bin/sh -c "/bin/tikv --addr h:1 --config /tikv.toml"', 'not flags of'),
                            ('/tikv-server --addr h:1 {% if x %}--config=x.toml{% endif %}', 'rendered'),
                            ('exec bin/pd-server --name=pd1', 'not flags of tikv-server'),
                            ('--cacert=ca.pem --cert=c.pem --key=k.pem', '--pd-flags')):
            with self.subTest(text):
                self.assert_error(self.run_import('--tikv-flags', text), 2, words)

    def test_flags_override_the_file_and_set_overrides_both(self):
        self.assertEqual(self.imported(
            '--tikv-flags', '--addr 0.0.0.0:20160 --advertise-addr h2:20160 --pd p1:1,p2:1 -s /flag -C /tikv.toml',
            '--pd-flags', '-name=pd0 -L fatal', '--set', MEMBERS, '--set', 'region-size=1GiB', '--env', 'API=2',
            tikv='coprocessor.region-split-size = "8MB"\n[storage]\ndata-dir = "/file"\napi-version = ${API}\n'), {
            'name': 'b', 'listen': '0.0.0.0:20160', 'advertise': 'h2:20160', 'data': '/flag', 'api-version': 'v2',
            'cluster': MEMBERS.removeprefix('cluster='), 'log-level': 'error', 'region-bytes': '1GiB'})


class Safety(ImportTest):
    def test_an_unsafe_setting_fails_the_import_until_it_is_accepted(self):
        for program, name, value in (
                ('tikv', 'security.encryption.data-encryption-method', '"aes256-ctr"'),
                ('tikv', 'security.encryption.data_encryption_method', '"sm4-ctr"'),
                ('pd', 'security.encryption.data-encryption-method', '"aes256-ctr"'),
                ('tikv', 'security.encryption.data-encrypton-method', '"aes256-ctr"'),
                ('tikv', 'security.cert-allowed-cn', '["tidb"]'), ('pd', 'security.cert-allowed-cn', '["tidb"]'),
                ('tikv', 'security.cert-allowed-san', '["tidb"]'), ('tikv', 'security.redact-info-log', '"marker"'),
                ('tikv', 'storage.api-version', '3'), ('tikv', 'storage.api-version', '{{ api }}'),
                ('tikv', 'rocksdb.api-version', '2'), ('tikv', 'replication.max-replicas', '5'),
                ('pd', 'replication.max-replicas', '9'), ('pd', 'replication.max-replicas', '0'),
                ('pd', 'replication.isolation-level', '"zone"'), ('tikv', 'server.labels', '{zone = "a b"}'),
                ('pd', 'replication-mode.replication-mode', '"dr-auto-sync"'), ('tikv', 'storage.data-dir', '"/$DIR"'),
                ('tikv', 'pd.endpoints', '["a:1", "b:1"]'), ('pd', 'join', '"http://a:1"')):
            with self.subTest(name=name, value=value):
                file = {program: f'{name} = {value}'}
                self.assert_error(self.run_import(**file), 1, name, '--accept')
                self.assertFalse(self.out.exists())
                self.assertEqual(self.imported('--accept', name, **file), {})

    def test_flags_that_may_hide_settings_fail_the_import(self):
        for text in ('--config /etc/tikv.toml', 'tikv-server $OPTIONS', '--data-dir /data/%i'):
            with self.subTest(text):
                self.assert_error(self.run_import('--tikv-flags', text), 1, 'safety depends')

    def test_keys_are_never_printed(self):
        kms = ENCRYPTED + f'type = "kms"\n[security.encryption.master-key.aws]\nsecret-access-key = "{KEY}"\n'
        for code, flags, text in (
                (1, (), kms), (0, ('--set', 'encryption-key-file=/k'), kms), (2, ('--set', f'tls-key={KEY}'), ''),
                (1, (), ENCRYPTED + f'type = "file"\npath = "{KEY}"'), (2, (), f'key = {KEY}'),
                (1, (), f'security.key-path = """-----BEGIN PRIVATE KEY-----\n{KEY}"""'),
                (2, ('--tikv-flags', f'SECRET={KEY} --token {KEY}'), ''),
                (0, ('--tikv-flags', f'--token {KEY}', '--pd', self.file('p', f'x = "{KEY}"')), '')):
            for form in ((), ('--json',)):
                with self.subTest(text=text, flags=flags, form=form):
                    result = self.run_import(*flags, *form, tikv=text)
                    self.assert_error(result, code)
                    self.assertNotIn(KEY[:8], result.stdout + result.stderr + ('' if code else self.out.read_text()))

    def test_no_file_is_replaced_unasked(self):
        tikv = self.file('tikv.toml', 'log.level = "warn"')
        command = ('config', 'import', '--tikv', tikv, '--out')
        self.assert_ok(run(*command, str(self.out), '--dry-run'))
        self.assertFalse(self.out.exists())
        self.out.write_text('mine')
        self.assert_error(run(*command, str(self.out)), 1, '--overwrite')
        self.assert_error(run(*command, tikv, '--overwrite'), 1, 'is an input')
        draft = pathlib.Path(self.file('rutile.toml.new', 'mine too'))
        self.assert_error(run(*command, str(self.out), '--overwrite'), 1, str(draft))
        self.assertEqual((self.out.read_text(), draft.read_text()), ('mine', 'mine too'))
        draft.unlink()
        self.assert_ok(run(*command, str(self.out), '--overwrite'))
        self.assertEqual(tomllib.loads(self.out.read_text()), {'log-level': 'warn'})

    def test_invalid_input_writes_nothing(self):
        for flags, word in (
                ((), 'nothing to import'), (('--tikv', self.path('absent')), 'absent'),
                (('--pd', self.file('broken', '\n[log')), 'broken:2'), (('--tikv-flags', '--addr "h'), 'quote'),
                (('--tikv-flags', '--addr'), 'no value'), (('--tikv-flags', '--addr h:1 --addr h:2'), 'one node'),
                (('--tikv-flags', 'tikv-server -A h:1\ntikv-server -A h:2'), 'one node'),
                (('--tikv-flags', '--addr 0.0.0.0:1'), 'advertise'), (('--pd-flags', '--cert c'), 'tls-key'),
                (('--tikv-flags', '--addr h9:20160', '--set', MEMBERS), 'no member'),
                (('--tikv-flags', '-L info', '--set', 'colour=red'), 'colour')):
            with self.subTest(flags):
                self.assert_error(self.run_import(*flags), 2, word)
                self.assertFalse(self.out.exists())


class Nodes(ImportTest):
    @contextlib.contextmanager
    def running(self, *flags, **files):
        """Starts a node from the imported file alone, runs the printed commands, and yields its address."""
        if not shutil.which('curl'):
            self.skipTest('there is no curl')
        address = f'127.0.0.1:{free_port()}'
        own = ('--tikv-flags', f'-A {address} -s {self.path("data")}')
        report = self.assert_ok(self.run_import('--json', *own, *flags, **files))
        self.assert_ok(run('config', 'check', '--config', str(self.out)))
        log = pathlib.Path(self.path('log'))
        with log.open('w') as output, subprocess.Popen([harness.binary, 'serve', '--config', self.out],
                                                       stdout=output, stderr=output) as node:
            try:
                wait_until('the node to serve', lambda: 'node is serving' in log.read_text() or node.poll() is not None)
                self.assertIsNone(node.poll(), log.read_text())
                path = f'{os.path.dirname(os.path.abspath(harness.binary))}:{os.environ["PATH"]}'
                for command in json.loads(report.stdout)['commands']:
                    self.assertIn(command, self.out.read_text())
                    self.assert_ok(subprocess.run(command, shell=True, capture_output=True, text=True,
                                                  env={'PATH': path}, timeout=PATIENCE_SECONDS))
                yield address
            finally:
                node.kill()

    def test_the_file_and_the_commands_give_the_cluster_pds_settings(self):
        pd = ('keyspace.pre-alloc = ["shop"]\n[replication]\nisolation-level = "zone"\nmax-replicas = 5\n'
              'location-labels = ["zone", "host"]\nstrictly-match-label = true\n[schedule]\nleader-schedule-limit = 9\n'
              'merge-schedule-limit = 0\nmax-store-down-time = "1h"\ndefault-store-limit.add-peer = 7.5\n')
        with self.running(pd=pd, tikv='storage.api-version = 2\nserver.labels = {zone = "a", host = "h"}') as address:
            def get(route):
                opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                with opener.open(f'http://{address}/pd/api/v1/{route}', timeout=PATIENCE_SECONDS) as response:
                    return json.load(response)

            config = get('config')
            self.assertEqual(config['replication'], {
                'max-replicas': 5, 'location-labels': 'zone,host', 'isolation-level': 'zone',
                'strictly-match-label': 'true', 'enable-placement-rules': 'true'})
            self.assertLessEqual({'leader-schedule-limit': 9, 'merge-schedule-limit': 0,
                                  'max-store-down-time': '3600s'}.items(),
                                 config['schedule'].items())
            self.assertEqual([limit['add-peer'] for limit in get('stores/limit').values()], [7.5])
            self.assert_ok(run('put', 'k', 'v', '--keyspace', 'shop', at=address))

    def test_a_secured_node_encrypts_and_admits_only_the_allowed_names(self):
        ca = self.authority('ca')
        own, allowed, other = (self.certificate(name, 'ca') for name in ('node', 'tidb', 'other'))
        key, secret = self.file("it's a key", KEY + '\n'), self.file('the secret', '# A comment.\n' + 'ab' * 16 + '\n')
        tikv = (f'[security]\nca-path = "{ca}"\ncert-path = "{own[1]}"\nkey-path = "{own[3]}"\n'
                f'cert-allowed-cn = ["tidb"]\n{ENCRYPTED}type = "file"\npath = "{key}"\n')
        with self.running('--set', 'access-control=on', '--set', f'secret-file={secret}', tikv=tikv,
                          pd='replication.location-labels = ["rack"]') as address:
            self.assert_ok(run('put', 'k', 'v', '--tls-ca', ca, *allowed, at=address))
            self.assert_error(run('get', 'k', '--tls-ca', ca, *other, at=address), 1, 'other')
            self.assertTrue(os.path.exists(self.path('data/KEYS')))


class Messages(ImportTest):
    def test_errors_name_the_equivalent(self):
        file = self.file('tikv.toml',
                         '[storage.block-cache]\ncapacity = "1GB"\n[readpool.unified]\nmax-thread-count = 4\n')
        self.assert_error(run('config', 'check', '--config', file), 2,
                          ":2:1: unknown key 'storage.block-cache.capacity'",
                          'block-cache-bytes', 'not needed', 'rutile config import')
        for command in (('config', 'check'), ('serve',)):
            for flag, word in (('--status-addr', 'status-listen'), ('-A', '`listen`'), ('--pd', '`cluster`'),
                               ('--cacert', 'tls-ca'), ('--log-file', 'standard error')):
                with self.subTest(command=command, flag=flag):
                    self.assert_error(run(*command, flag, 'x'), 2, word, 'rutile config import')
        self.assert_error(run('config', 'set', 'max-store-down-time', '1h'), 2, 'replace-after-seconds')

    def test_explain_knows_the_names_of_tikv_and_pd(self):
        for name, word in (('max-store-down-time', 'replace-after-seconds: Time'),
                           ('storage.reserve_space', 'disk-reserve'),
                           ('rocksdb.writecf.block-size', 'not needed'), ('security', 'tls-ca'),
                           ('hibernate-regions', 'quiet-groups'), ('location-labels', '/pd/api/v1/config')):
            with self.subTest(name):
                self.assertIn(word, self.assert_ok(run('config', 'explain', name)).stdout)

    def test_the_table_has_each_name_once_and_agrees_with_the_settings(self):
        rows = json.loads(run('config', 'explain', '--from-tikv', '--json').stdout)['equivalents']
        names = [((program, name), row['setting']) for row in rows for program in row['program'].split(' and ')
                 for name in row['names']]
        self.assertEqual(len(names), len(dict(names)))
        flags = run('serve', '--help').stdout
        self.assertEqual([row for row in rows if f'--{row["setting"]}' not in flags], [])
        for setting in json.loads(run('config', 'explain', '--json').stdout)['settings']:
            for key, program in (('tikv_name', 'TiKV'), ('pd_name', 'PD')):
                if key in setting:
                    self.assertEqual(dict(names)[program, setting[key]], setting['name'])
