"""Physical imports by an unmodified TiDB Lightning, which TIDB_LIGHTNING names or which is on the PATH."""
import json
import os
import pathlib
import shutil
import subprocess
import unittest

from fixture import SqlTest
from tidb import harness

LIGHTNING = os.environ.get('TIDB_LIGHTNING') or shutil.which('tidb-lightning')
COLUMNS = '(id int primary key, code int, body varchar(2000), unique key by_code (code))'
ROWS = 10_000  # About 10 MiB. Lightning splits no more finely than every 4 MiB.

CONFIG = '''
[checkpoint]
enable = false
[mydumper]
data-source-dir = "{directory}/data"
batch-size = {engine_bytes}
csv.header = false
[tikv-importer]
backend = "local"
sorted-kv-dir = "{directory}/sorted"
region-split-size = "1MiB"
pause-pd-scheduler-scope = "{scope}"
[conflict]
strategy = "{strategy}"
[tidb]
host = "127.0.0.1"
port = {port}
status-port = {status_port}
user = "root"
pd-addr = "{endpoints}"
[post-restore]
checksum = "required"
analyze = "off"
'''


def rows(start, end):
    """The bodies have all lengths around those at which a value's encoding changes."""
    return [(i, -i, 'x' * (100 + i % 1900)) for i in range(start, end)]


@unittest.skipUnless(LIGHTNING, 'no tidb-lightning: set TIDB_LIGHTNING or put it on PATH')
class PhysicalImport(SqlTest):
    NODES = 3
    FLAGS = ('--region-bytes', str(1 << 20))  # Lightning takes the larger of this and its own setting.

    def load(self, table, files, scope='table', strategy='', engine_bytes=1 << 30):
        """Imports one CSV file for each list of rows. Returns the exit code, and Lightning's output and log."""
        directory = pathlib.Path(self.scratch, table)
        (directory / 'data').mkdir(parents=True)
        (directory / 'data' / f'test.{table}-schema.sql').write_text(f'create table {table} {COLUMNS};')
        for number, lines in enumerate(files):
            (directory / 'data' / f'test.{table}.{number}.csv').write_text(
                ''.join(','.join(map(str, row)) + '\n' for row in lines))
        (directory / 'config.toml').write_text(CONFIG.format(
            directory=directory, engine_bytes=engine_bytes, scope=scope, strategy=strategy, port=self.server.port,
            status_port=self.server.status_port, endpoints=self.endpoints))
        done = subprocess.run([LIGHTNING, '--config', 'config.toml', '--log-file', 'log'], cwd=directory,
                              env=dict(os.environ, AWS_EC2_METADATA_DISABLED='true'), stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=600)
        return done.returncode, done.stdout + done.stderr, (directory / 'log').read_text(errors='replace')

    def assert_loads(self, table, files, **options):
        code, output, log = self.load(table, files, **options)
        self.assertEqual(code, 0, output + log[-3000:])
        self.sql(f'admin check table {table}')
        self.assertEqual(self.pd('config/region-label/rules'), [])
        self.assertEqual(self.pd('schedulers?status=paused'), [])
        self.assertGreater(self.pd('config/schedule')['merge-schedule-limit'], 0)
        return log

    def pd(self, route):
        return json.loads(harness.page(self.nodes[0].port, '/pd/api/v1/' + route))

    def contents(self, table):
        return [(int(key), int(code), body) for key, code, body in self.sql(f'select * from {table} order by id')]

    def assert_fills_several_regions(self, table, scope):
        log = self.assert_loads(table, [rows(0, ROWS // 2), rows(ROWS // 2, ROWS)], scope=scope)
        self.assertIn('split and scatter ranges completed', log)
        self.assertIn('checksum pass', log)
        self.assertEqual(self.contents(table), rows(0, ROWS))
        self.assertGreater(len(self.sql(f'show table {table} regions')), 2)

    def test_an_import_that_pauses_scheduling_for_its_table(self):
        self.assert_fills_several_regions('table_scope', 'table')

    def test_an_import_that_pauses_all_scheduling(self):
        self.assert_fills_several_regions('global_scope', 'global')
        events = harness.run('events', '--kind', 'setting', at=self.endpoints).stdout
        self.assertIn('scheduling paused', events)

    # Lightning finds duplicates within one engine itself. With an engine for each file, only the nodes can find them.

    def test_a_duplicate_fails_the_import(self):
        code, output, log = self.load('strict', [rows(0, 1000), rows(1000, 2000) + [(7, 7, 'again')]],
                                      strategy='error', engine_bytes=1)
        self.assertNotEqual(code, 0, log[-3000:])
        self.assertIn('[enginesCnt=3]', log)  # The third has the indexes.
        self.assertIn("found data conflict records in table strict, primary key is '7'", output + log)

    def test_duplicates_are_replaced(self):
        same_key, same_code = (7, 7, 'again'), (5000, -9, 'again')
        self.assert_loads('replaced', [rows(0, 1000), rows(1000, 2000) + [same_key, same_code]],
                          strategy='replace', engine_bytes=1)
        # Either row of each conflict may remain.
        left = set(self.contents('replaced'))
        conflicts = [{*rows(7, 8), same_key}, {*rows(9, 10), same_code}]
        self.assertEqual([len(left & conflict) for conflict in conflicts], [1, 1])
        self.assertEqual(left.difference(*conflicts), set(rows(0, 2000)).difference(*conflicts))
