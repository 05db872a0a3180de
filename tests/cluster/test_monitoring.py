"""The dashboard and the alerts of packaging/monitoring, against what nodes really report."""
import json
import pathlib
import re
import shutil
import subprocess
import urllib.error
import urllib.parse

from features import without
from harness import ClusterTest, endpoints, free_port, page, run, wait_until
from wire import call, message

ROOT = pathlib.Path(__file__).resolve().parents[2]
RULES = ROOT / 'packaging/monitoring/alerts.yml'
PANELS = [panel for panel in json.loads((ROOT / 'packaging/monitoring/dashboard.json').read_text())['panels']
          if panel['type'] != 'row']
QUERIES = [target['expr'].replace('$node', '.+').replace('$__rate_interval', '1m')
           for panel in PANELS for target in panel['targets']]
ALERTS = re.findall(r'- alert: (\w+)\n +expr: (.*)', RULES.read_text())

# For each alert, series that must set it off: a value a minute, in promtool's notation.
TROUBLE = {
    'RutileUnhealthy': {'rutile_healthy{instance="a"}': '0x150', 'rutile_healthy{instance="b"}': '1x150'},
    'RutileKeysUnavailable': {'rutile_health_problems{instance="a",kind="keys_unrouted"}': '1x150',
                              'rutile_health_problems{instance="a",kind="region_unavailable"}': '0x150'},
    'RutileUnderReplicated': {'rutile_health_problems{kind="under_replicated"}': '1x150'},
    'RutileSinglePointOfFailure': {'rutile_survives_loss{domain="zone"}': '0x150',
                                   'rutile_failure_domains{domain="zone"}': '3x150'},
    'RutileOperationStuck': {'rutile_health_problems{kind="operation_stuck"}': '1x150'},
    'RutileNodeNotReady': {'rutile_ready': '0x150'},
    'RutileNodeDown': {'up{job="rutile"}': '0x150'},
    'RutileSeveralNodesDown': {'up{job="rutile",instance="a"}': '0x150', 'up{job="rutile",instance="b"}': '0x150'},
    'RutileNodeSilent': {'rutile_member_silent_seconds{member="n1"}': '0+60x150'},
    'RutilePlacementHasNoLeader': {'rutile_placement_is_leader': '0x150'},
    'RutileDiskFillsUp': {'rutile_disk_free_bytes': '1000-1x150'},
    'RutileDiskFull': {'rutile_disk_refuses_growth': '1x150'},
    'RutileDiskSlow': {'rutile_log_sync_seconds_bucket{le="0.1"}': '0+90x150',
                       'rutile_log_sync_seconds_bucket{le="1"}': '0+100x150',
                       'rutile_log_sync_seconds_bucket{le="+Inf"}': '0+100x150'},
    'RutileFrequentElections': {'rutile_events_total{kind="election"}': '0+1x150'},
    'RutileRequestsSlow': {'tikv_grpc_msg_duration_seconds_bucket{type="kv_get",le="1"}': '0+90x150',
                           'tikv_grpc_msg_duration_seconds_bucket{type="kv_get",le="4"}': '0+100x150',
                           'tikv_grpc_msg_duration_seconds_bucket{type="kv_get",le="+Inf"}': '0+100x150'},
    'RutileRegionErrors': {'rutile_region_errors_total': '0+200x150',
                           'tikv_grpc_msg_duration_seconds_count': '0+1000x150'},
    'RutileDeadlocks': {'tikv_lock_manager_error_counter{type="deadlock"}': '0+120x150'},
    'RutileEngineStalls': {'tikv_engine_stall_micro_seconds': '0+12000000x150'},
    'RutileEngineStopsWrites': {'rutile_engine{name="writes_stopped"}': '1x150'},
    'RutileWritesRefused': {'rutile_log_memory_refused_writes_total': '0+1x150'},
    'RutileConnectionsRunOut': {'rutile_server_connections': '95x150', 'rutile_server_connections_limit': '100x150'},
    'RutileDataDamaged': {'rutile_damaged_files': '1x150'},
    'RutileReplicasDiffer': {'rutile_replica_differences_total': '0x100 1x50'},
    'RutileReplicaPoisoned': {'rutile_poisoned_replicas': '1x150'},
    'RutileReplicaImpaired': {'rutile_impaired_replicas': '1x150'},
    'RutileGarbageStays': {'rutile_gc_rounds_total{outcome="failed"}': '0+0.1x150'},
    'RutileFeedLags': {'tikv_cdc_min_resolved_ts_lag{instance="a"}': '61000x150',
                       'tikv_cdc_min_resolved_ts_lag{instance="b"}': '1000x150'},
    'RutileCertificateExpires': {'rutile_certificate_chain_expiry_timestamp_seconds': '100000x150'},
    # promtool's clock starts at zero, so the past is negative.
    'RutileBackupMissing': {'rutile_placement_is_leader': '1x150'},
    'RutileBackupOld': {'rutile_backup_last_success_timestamp_seconds': '-90000x150'},
    'RutileBackupNotRestorable': {'rutile_backup_verified_timestamp_seconds{location="a"}': '0x150',
                                  'rutile_backup_verified_timestamp_seconds{location="b"}': '0x150',
                                  'rutile_backup_restorable_to_timestamp_seconds{location="b"}': '0+60x150',
                                  'rutile_backup_last_success_timestamp_seconds{location="b"}': '0x150'},
    'RutileBackupUnverified': {'rutile_backup_verified_timestamp_seconds{location="a"}': '-605000x1500',
                               'rutile_backup_verified_timestamp_seconds{location="b"}': '-590000x1500'},
    'RutileLogBackupLags': {'rutile_log_backup_checkpoint_timestamp_seconds{location="a"}': '7200x150',
                            'rutile_log_backup_checkpoint_timestamp_seconds{location="b"}': '0+60x150'},
    'RutileLogBackupGap': {'rutile_log_backup_gap': '1x150'},
    'RutileLogBackupStalled': {'rutile_log_backup_checkpoint_timestamp_seconds': '-3600x150'},
    'RutileJobUnhealthy': {'rutile_job_healthy{name="a"}': '0x150', 'rutile_job_healthy{name="b"}': '1x150'},
    'RutileStandbyLags': {'rutile_standby_checkpoint_timestamp_seconds': '-360+60x150'},
    'RutileWritesFenced': {'rutile_write_fences': '1x150'},
}
SLOW_ALERTS = {'RutileBackupUnverified': '1450m'}
HEALTHY_STANDBY = {'rutile_placement_is_leader': '1x150', 'rutile_write_fences': '1x150',
                   'rutile_job_healthy{name="standby"}': '1x150',
                   'rutile_standby_checkpoint_timestamp_seconds': '-10+60x150'}


def fetch(port, path):
    return page(port, path).decode()


def ask_prometheus(port, query):
    try:
        return json.loads(fetch(port, '/api/v1/query?' + urllib.parse.urlencode({'query': query})))['data']['result']
    except urllib.error.HTTPError as error:
        if error.code == 400:
            raise AssertionError(f'{query}: {error.read().decode()}') from error
    except urllib.error.URLError:
        pass  # It does not listen yet.
    return []


@without('keyspaces')  # The coprocessor does not serve keyspaces.
class Monitoring(ClusterTest):
    def start_cluster(self):
        nodes, ports = self.monitored_cluster()
        self.assert_ok(run('put', 'k', 'v', at=endpoints(nodes)))
        self.assert_ok(run('backup', 'create', self.path('backups'), at=endpoints(nodes)))
        self.assert_ok(run('backup', 'archive', self.path('backups'), '--once', at=endpoints(nodes)))
        call(nodes[0].address, '/tikvpb.Tikv/Coprocessor', message((2, 103)))
        wait_until('the backup metrics', lambda: 'rutile_log_backup_checkpoint' in fetch(ports[0], '/metrics'))
        return nodes, [*ports, self.start_standby(endpoints(nodes))]

    def start_standby(self, primary):
        """Starts a node that follows `primary` and backs itself up, and returns its status port."""
        port, location = free_port(), self.path('scheduled')
        at = self.serving('standby', '--status-listen', f'127.0.0.1:{port}', '--external-storage', location).address
        wait_until('cluster version 8', lambda: run('backup', 'schedule', location, at=at).returncode == 0)
        self.assert_ok(run('standby', 'start', '--primary', primary, at=at))
        wait_until('the first copy', lambda: 'rutile_standby_checkpoint' in fetch(port, '/metrics'))
        return port

    def need(self, program):
        if not shutil.which(program):
            self.skipTest(f'no {program}: scripts/install-deps --monitoring')

    def test_all_that_is_asked_for_is_reported(self):
        _, ports = self.start_cluster()
        series = [line for port in ports for line in fetch(port, '/metrics').splitlines() if not line.startswith('#')]
        self.assertEqual(len(PANELS), 58)
        for query in QUERIES + [query for _, query in ALERTS]:
            asked = re.findall(r'\b((?:rutile|tikv|pd|grpc_server|process)_\w+)(\{.*?\})?', query)
            self.assertTrue(asked or 'up{' in query, query)
            for name, selector in asked:
                labels = re.findall(r'\w+="[^"]*"', selector)
                self.assertTrue(any(re.match(rf'{name}[{{ ]', line) and all(label in line for label in labels)
                                    for line in series), f'no node reports {name}{selector}')

    def test_each_alert_says_what_to_do(self):
        names = [name for name, _ in ALERTS]
        self.assertEqual(re.findall(r'^## (\w+)$', (ROOT / 'docs/operate/alerts.md').read_text(), re.M), names)
        self.assertEqual(re.findall(r'runbook: docs/operate/alerts.md#(\w+)', RULES.read_text()),
                         [name.lower() for name in names])

    def test_each_alert_fires_on_its_trouble(self):
        self.need('promtool')
        # promtool evaluates all rules of a file in each test, so each rule gets a file of its own.
        head, *rules = re.split(r'(?m)^(?= *- alert: )', RULES.read_text())
        files = []
        for (name, _), rule in zip(ALERTS, rules, strict=True):
            test = {'interval': '1m',
                    'input_series': [{'series': series, 'values': values} for series, values in TROUBLE[name].items()],
                    'promql_expr_test': [{'expr': f'count(ALERTS{{alertname="{name}",alertstate="firing"}})',
                                          'eval_time': SLOW_ALERTS.get(name, '140m'),
                                          'exp_samples': [{'labels': '{}', 'value': 1}]}]}
            suite = {'rule_files': [self.file(f'{name}.yml', head + rule)], 'tests': [test]}
            files.append(self.file(f'{name}-test.yml', json.dumps(suite)))
        self.assert_ok(subprocess.run(['promtool', 'check', 'rules', RULES], capture_output=True, text=True))
        self.assert_ok(subprocess.run(['promtool', 'test', 'rules', *files], capture_output=True, text=True))

    def test_a_healthy_standby_sets_off_no_alert(self):
        self.need('promtool')
        test = {'interval': '1m',
                'input_series': [{'series': series, 'values': values} for series, values in HEALTHY_STANDBY.items()],
                'promql_expr_test': [{'expr': 'ALERTS', 'eval_time': '140m', 'exp_samples': []}]}
        suite = self.file('standby-test.yml', json.dumps({'rule_files': [str(RULES)], 'tests': [test]}))
        self.assert_ok(subprocess.run(['promtool', 'test', 'rules', suite], capture_output=True, text=True))

    def test_prometheus_has_a_curve_for_each_panel_and_notices_a_death(self):
        self.need('prometheus')
        nodes, ports = self.start_cluster()
        config, port = pathlib.Path(self.path('prometheus.yml')), free_port()
        config.write_text(json.dumps({
            'global': {'scrape_interval': '1s', 'evaluation_interval': '1s'}, 'rule_files': [str(RULES)],
            'scrape_configs': [{'job_name': 'rutile',
                                'static_configs': [{'targets': [f'127.0.0.1:{one}' for one in ports]}]}]}))
        server = subprocess.Popen(['prometheus', f'--config.file={config}', f'--storage.tsdb.path={self.path("tsdb")}',
                                   f'--web.listen-address=127.0.0.1:{port}'], stderr=subprocess.DEVNULL)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        for query in QUERIES:
            wait_until(query, lambda: ask_prometheus(port, query))
        wait_until('no grave alert', lambda: not ask_prometheus(port, 'ALERTS{severity="critical"}'))
        nodes[2].kill()
        wait_until('an alert', lambda: ask_prometheus(
            port, f'ALERTS{{alertname="RutileNodeDown",instance="127.0.0.1:{ports[2]}"}}'))
