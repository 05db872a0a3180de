"""Placement policies and table attributes, on one node in each of four regions."""
import json
from unittest import mock

import pymysql

from fixture import SqlTest
from tidb import harness


class Placement(SqlTest):
    NODES = 4

    @classmethod
    def start_nodes(cls, prefix, count):
        cluster = harness.Cluster(cls.scratch, '--replicas', '3', '--external-storage', cls.scratch,
                                  names=[f'{prefix}{i + 1}' for i in range(count)])
        for store, node in enumerate(cluster.nodes, 1):
            node.flags += ('--label', f'region=r{store}')
        return cls.enterClassContext(cluster).nodes

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.sql("create placement policy east primary_region = 'r4' regions = 'r2,r3,r4' followers = 2")

    def await_state(self, table, state):
        harness.wait_until(state, lambda: self.sql(f'show placement for table {table}')[0][2] == state)

    def peers(self, table):
        """Returns the pairs of a store and whether it leads."""
        return {tuple(map(int, row)) for row in self.sql(
            'select store_id, is_leader from information_schema.tikv_region_peers join '
            'information_schema.tikv_region_status using (region_id) '
            f"where db_name = 'test' and table_name = '{table}'")}

    def await_east(self, table):
        self.await_state(table, 'SCHEDULED')
        harness.wait_until('the replicas', lambda: self.peers(table) == {(2, 0), (3, 0), (4, 1)})

    def test_a_table_follows_its_policy_also_after_a_restore(self):
        self.assertEqual(json.loads(dict(self.sql('show placement labels'))['region']), ['r1', 'r2', 'r3', 'r4'])
        self.sql('create table orders (id int primary key) placement policy = east')
        self.sql('insert into orders values (1), (2)')
        self.await_east('orders')
        self.sql(f"backup table orders to 'local://{self.scratch}/backup'")
        self.sql('drop table orders')
        self.sql(f"restore table orders from 'local://{self.scratch}/backup'")
        self.assertEqual(self.sql.value('select count(*) from orders'), '2')
        self.await_east('orders')

    def test_a_policy_with_too_few_stores_is_pending_and_one_with_none_is_refused(self):
        self.sql("create placement policy narrow constraints = '[+region=r1]'")
        self.sql('create table narrow (id int) placement policy = narrow')
        self.await_state('narrow', 'PENDING')
        self.assertGreaterEqual(len(self.peers('narrow')), 3)
        self.sql("create placement policy nowhere constraints = '[+region=r9]'")
        with self.assertRaisesRegex(pymysql.MySQLError, 'can not match any store'):
            self.sql('alter table narrow placement policy = nowhere')

    def test_attributes_follow_a_renamed_table(self):
        self.sql('create table first_name (id int)')
        self.sql("alter table first_name attributes 'merge_option=deny'")
        self.sql('rename table first_name to last_name')
        self.assertEqual(self.sql('select id, attributes from information_schema.attributes'),
                         [('schema/test/last_name', '"merge_option=deny"')])

    @mock.patch.object(harness, 'PATIENCE_SECONDS', 1800)
    def test_the_most_partitions_follow_a_policy(self):
        self.sql('create table wide (id int primary key) placement policy = east '
                 'partition by hash (id) partitions 8192')
        self.await_east('wide')
