"""Each change has one audit record with its user, request and outcome."""
import os
import pathlib
import re
import urllib.error
import urllib.request

import protos
from features import without
from harness import ClusterTest, run, wait_until
from streams import Connection, framed

# A method needs a record unless it matches one of these.
READS = r'/(Get|List|Load|Scan|BatchScan|Query|Is|Check|Watch|Survey|Status|Cluster|Identify|Gather|Tso)\w*$'
CHANGES_DATA = r'Backup/(Export|Stage|Ingest)|StoreGlobalConfig|AcquireTokenBuckets|Node/Peer|Jobs/(Renew|Await)'
UNIMPLEMENTED = 12
SOURCES = pathlib.Path(__file__).resolve().parents[2] / 'src'
CONTROL_SERVICES = ('/rutile.', '/pdpb.', '/keyspacepb.', '/resource_manager.')


@without('access', 'tls', 'keyspaces')
class Audit(ClusterTest):
    def setUp(self):
        super().setUp()
        self.log, secret = pathlib.Path(self.path('audit')), self.file('secret', 'the-secret-of-this-cluster\n')
        os.environ['RUTILE_TOKEN_FILE'] = secret
        self.addCleanup(os.environ.pop, 'RUTILE_TOKEN_FILE', None)
        self.at = self.serving('data', '--secret-file', secret, '--access-control', 'on',
                               '--audit-log', str(self.log)).address
        self.token = self.assert_ok(run('access', 'add-user', 'carol', '--token', at=self.at)).stdout.strip()
        self.assert_ok(run('access', 'grant', 'all', 'admin', at=self.at))
        self.assert_ok(run('access', 'assign', 'carol', 'all', at=self.at))

    def records(self, text):
        wait_until(f'a record with {text}', lambda: self.log.exists() and text in self.log.read_text())
        return [line for line in self.log.read_text().splitlines() if text in line]

    def post(self, path, body, method='POST'):
        request = urllib.request.Request(f'http://{self.at}{path}', body, {'authorization': f'Bearer {self.token}'},
                                         method=method)
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
        except urllib.error.HTTPError as error:
            error.close()

    def test_a_record_has_the_user_the_request_and_the_outcome(self):
        carol = ('--token-file', self.file('token', self.token))
        self.assert_ok(run('rule', 'set', 'ledger', '--txn', '--prefix', 'a', '--replicas', '1', *carol, at=self.at))
        self.assert_error(run('access', 'remove-user', 'nobody', *carol, at=self.at), 1)
        self.post('/pd/api/v1/config', b'{"replica-schedule-limit": 0}')
        self.post('/pd/api/v1/config', b'{"no-such-setting": 0}')
        for text, outcome in (('ledger', 'ok'), ('nobody', 'failed'), ('replica-schedule-limit', 'ok'),
                              ('no-such-setting', 'failed')):
            record, = self.records(text)
            self.assertRegex(record, rf'\[user=carol\].*\[outcome="?{outcome}')
        self.assertNotIn('SetNode', self.log.read_text())

    def test_a_renamed_file_is_replaced(self):
        self.records('ASSIGN')
        self.log.rename(self.path('audit.1'))
        self.assert_ok(run('access', 'add-user', 'dave', at=self.at))
        self.records('dave')

    def test_every_method_that_may_change_the_cluster_has_a_record(self):
        methods = [method for method in protos.request_types()
                   if method.startswith(CONTROL_SERVICES) and not re.search(f'{READS}|{CHANGES_DATA}', method)]
        with Connection(self.at) as connection:
            connection.accept_responses()
            served = [method for method in methods
                      if connection.reply(connection.begin(method, framed(b''))).status != UNIMPLEMENTED]
        self.assertGreater(len(served), 20)
        self.assert_ok(run('access', 'add-user', 'last', at=self.at))
        self.records('last')
        self.assertEqual([method for method in served if f'[call={method}]' not in self.log.read_text()], [])

    def test_every_http_route_that_may_change_the_cluster_has_a_record(self):
        source = ''.join(path.read_text() for path in SOURCES.glob('**/*.cc') if not path.stem.endswith('_test'))
        routes = set(re.findall(r'(?:Change\(|add\(\w+,)\s*"(POST|PUT|PATCH|DELETE)",\s*"([^"]+)",', source))
        self.assertGreater(len(routes), 30)
        calls = [(method, ('' if path[0] == '/' else '/pd/api/v1/') + re.sub(r'\{\.*\}', '77', path))
                 for method, path in sorted(routes)]
        for method, path in calls:
            self.post(path, b'{}', method)
        self.assertEqual([call for call in calls if len(self.records('[call="{} {}"]'.format(*call))) != 1], [])
        # PdApi audits its routes. Only the console's login, which changes nothing, is added elsewhere.
        others = [path.name for path in SOURCES.glob('**/*.cc') if not path.stem.endswith('_test')
                  and re.search(r'[Rr]outer\w*(\.|->)Add\(\s*\{\.method = (?!"GET")', path.read_text())]
        self.assertCountEqual(others, ['login.cc', 'pd_api.cc'])
