"""TiDB's tables about the cluster, on three nodes with default settings."""
import datetime
import json
import pathlib
import re
import time

from fixture import SqlTest
from tidb import harness

ROWS = 20_000
EVER = "between '2020-01-01 00:00:00' and '2100-01-01 00:00:00'"


class ClusterTables(SqlTest):
    NODES = 3

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.addresses = {node.address for node in cls.nodes}
        cls.sql('create table t (id int primary key, n int, pad varchar(255))')
        cls.sql(f'split table t between (0) and ({ROWS}) regions 4')
        cls.sql(f'set cte_max_recursion_depth = {ROWS}')
        cls.sql('insert into t with recursive ids(id) as '
                f'(select 0 union all select id + 1 from ids where id < {ROWS - 1}) '
                'select id, 0, hex(random_bytes(100)) from ids')

    def quiet(self, statement):
        """Returns the rows of a statement that must not warn, as TiDB does if a node fails to answer."""
        rows = self.sql(statement)
        self.assertEqual(self.sql('show warnings'), [])
        return rows

    def use_table(self):
        self.sql('update t set n = n + 1 where id % 10 = 0')
        time.sleep(0.5)

    def test_regions_have_their_sizes_keys_and_traffic(self):
        def regions():
            self.use_table()
            rows = [tuple(map(int, row)) for row in self.quiet(
                'select approximate_keys, approximate_size, written_bytes, read_bytes '
                "from information_schema.tikv_region_status where db_name = 'test' and table_name = 't'")]
            return all(map(all, rows)) and rows
        self.assertEqual([row[0] for row in harness.wait_until('statistics', regions)], 4 * [ROWS // 4])
        self.assertEqual([int(row[10]) for row in self.quiet('show table t regions')], 4 * [ROWS // 4])
        size, keys = self.quiet('select table_size, table_keys from information_schema.table_storage_stats '
                                "where table_schema = 'test' and table_name = 't'")[0]
        self.assertEqual(int(keys), ROWS)
        self.assertIn(int(size), range(1, 50))
        stores = self.quiet('show table t distributions')
        self.assertEqual([(row[2], row[4], int(row[5]) > 0) for row in stores], 3 * [('tikv', '4', True)])

    def test_hot_regions_are_listed_and_remembered(self):
        def kinds():
            self.use_table()
            return self.quiet("select distinct type from information_schema.tidb_hot_regions where table_name = 't'")
        harness.wait_until('hot regions', lambda: len(kinds()) == 2)
        history = self.quiet('select type, update_time, peer_id, flow_bytes, key_rate '
                             'from information_schema.tidb_hot_regions_history '
                             f"where update_time {EVER} and table_name = 'T'")  # TiDB capitalizes names here.
        self.assertEqual({row[0] for row in history}, {'READ', 'WRITE'})
        self.assertEqual(len(history), len(set(history)))

    def test_nodes_report_their_start_and_their_build(self):
        now = datetime.datetime.now()
        rows = self.quiet("select instance, version, git_hash, start_time from information_schema.cluster_info "
                          "where type in ('pd', 'tikv')")
        self.assertEqual(len(rows), 6)
        self.assertEqual(len(set(rows)), 3, 'a node is the same as a store and as a member')
        for _, version, git_hash, start in rows:
            self.assertRegex(f'{version} {git_hash}', r'^8\.5\.0 ([0-9a-f]{40})?$')
            self.assertTrue(now - datetime.timedelta(hours=1) < datetime.datetime.fromisoformat(start) < now)
        for uptime, capacity, available in self.quiet(
                'select uptime, capacity, available from information_schema.tikv_store_status'):
            self.assertRegex(uptime, r'\ds$')
            self.assertGreater(int(capacity.removesuffix('MiB')), int(available.removesuffix('MiB')))

    def test_settings_are_shown_and_only_those_of_pd_can_be_set(self):
        def values(kind, name):
            return [row[3] for row in self.quiet(f"show config where type = '{kind}' and name = '{name}'")]
        self.assertEqual(values('tikv', 'coprocessor.region-split-size'), 3 * ['256MiB'])
        self.assertEqual(values('tikv', 'rutile.election-timeout-ms'), 3 * ['1000'])
        self.assertEqual(values('pd', 'replication.max-replicas'), 3 * ['3'])
        self.sql("set config tikv `log.level` = 'debug'")
        self.assertEqual(['rutile config set' in row[2] for row in self.sql('show warnings')], 3 * [True])
        self.assertEqual(values('tikv', 'log.level'), 3 * ['info'])
        self.quiet('set config pd `schedule.leader-schedule-limit` = 8')
        self.assertEqual(values('pd', 'schedule.leader-schedule-limit'), 3 * ['8'])

    def test_machines_and_logs_are_described(self):
        for table, condition in (('cluster_load', "name = 'load1'"),
                                 ('cluster_hardware', "name = 'cpu-logical-cores' and value >= 1"),
                                 ('cluster_systeminfo', "name = 'kernel.ostype' and value = 'Linux'"),
                                 ('cluster_log', f"time {EVER} and level = 'info' and message like '%is serving%'")):
            rows = self.quiet(f"select instance from information_schema.{table} where type = 'tikv' and {condition}")
            self.assertCountEqual([row[0] for row in rows], self.addresses, table)

    def test_the_resolved_timestamp_follows_the_present(self):
        timestamp = int(time.time() * 1000) << 18
        for node in self.nodes:
            def resolved():
                answer = json.loads(harness.page(node.port, '/pd/api/v1/min-resolved-ts?scope=cluster'))
                return answer['min_resolved_ts'] > timestamp and answer['stores_min_resolved_ts']
            self.assertEqual(len(harness.wait_until('the resolved timestamp', resolved)), 3)

    def test_an_idle_tidb_does_not_warn(self):
        log = pathlib.Path(self.server.log)
        time.sleep(10)
        start = log.stat().st_size
        time.sleep(65)  # TiDB reads the stores' configuration once a minute.
        warnings = re.findall(r'\[(?:WARN|ERROR)\].*', log.read_bytes()[start:].decode(errors='replace'))
        # These depend on the load of the machine.
        self.assertEqual([line for line in warnings if 'slow' not in line and 'too long' not in line], [])
