"""SQL on three nodes whose regions split, move and die."""
import collections
import json
import os
import random
import re
import subprocess
import sys
import threading
import time
import urllib.error

import pymysql

from fixture import SEED, SqlTest
from tidb import harness

BANK_SECONDS = int(os.environ.get('RUTILE_BANK_SECONDS', '600'))
LOAD_SECONDS = 40
UNKNOWN_ERROR = 1105


class Faults(SqlTest):
    NODES = 3
    FLAGS = ('--region-bytes', str(4 << 20))

    def setUp(self):
        self.counts = collections.Counter()
        self.random = random.Random(SEED)

    def tearDown(self):
        print(f'seed {SEED}:', dict(self.counts), file=sys.stderr)
        super().tearDown()

    def kill_a_node(self, stop):
        node = self.random.choice(self.nodes)
        self.assertTrue(node.running(), node.output()[-2000:])
        node.kill()
        stop.wait(3)
        node.start().await_listening()
        self.counts['nodes killed'] += 1

    def move_a_region(self, session, table, rows):
        session(f'split table {table} by ({self.random.randrange(rows)})')
        self.counts['splits'] += 1
        region = self.random.choice(session(f'show table {table} regions'))[0]
        try:
            peers = json.loads(harness.page(self.nodes[0].port, f'/pd/api/v1/region/id/{region}'))
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return
            raise
        peer = str(self.random.choice(peers['peers'])['id'])
        # A replica that is rebuilt comes as a snapshot, as one does that moves to a further node.
        how = self.random.choice(['transfer-leader', 'rebuild-peer'])
        self.counts[how] += harness.run('region', how, region, peer, '--wait-seconds', '20', at=self.endpoints).returncode == 0

    def faults(self, table, rows):
        session = self.session()

        def job(stop):
            if not stop.wait(5):
                self.move_a_region(session, table, rows)
            if not stop.wait(2):
                self.kill_a_node(stop)
        return job

    def teller(self, mode, accounts, acknowledged):
        sessions, chance = [self.server.session()], random.Random(self.random.random())
        self.addCleanup(lambda: sessions[0].close())

        def job(_):
            source, target = chance.sample(range(accounts), 2)
            amount, number = chance.randrange(1, 50), chance.getrandbits(62)
            try:
                for statement in (f'begin {mode}', f'update accounts set balance = balance - {amount} where id = {source}',
                                  f'update accounts set balance = balance + {amount} where id = {target}',
                                  f"insert into transfers values ({number}, {source}, {target}, {amount}, repeat('x', 300))",
                                  'commit'):
                    sessions[0](statement)
            except pymysql.MySQLError as error:
                words = re.sub('[0-9]+', 'N', error.args[1])[:100] if error.args[0] == UNKNOWN_ERROR else ''
                self.counts[f'transfers that failed with {error.args[0]} {words}'.strip()] += 1
                # TiDB ends the session where it does not know whether the commit took effect.
                sessions[0] = self.server.session()
                return
            acknowledged.append(number)
            self.counts[f'{mode} transfers'] += 1
        return job

    def test_the_books_of_a_bank_balance(self):
        accounts, acknowledged = 200, []
        self.sql('create table accounts (id int primary key, balance decimal(12,2), key by_balance (balance))')
        self.sql('create table transfers (number bigint primary key, source int, target int, amount int, note text)')
        self.sql('insert into accounts values ' + ', '.join(f'({i}, 1000)' for i in range(accounts)))
        auditor = self.session()

        def audit(_):
            for index in ('', 'by_balance'):
                self.assertEqual(auditor(f'select count(*), sum(balance) from accounts use index ({index})'),
                                 [(str(accounts), f'{accounts * 1000}.00')])
                self.counts['sums'] += 1
        tellers = [self.teller(mode, accounts, acknowledged) for mode in ('pessimistic', 'optimistic') * 2]
        with self.beside(audit, self.faults('accounts', accounts), *tellers) as stop:
            stop.wait(BANK_SECONDS)
        self.assertLessEqual(set(acknowledged), {int(number) for number, in self.sql('select number from transfers')})
        self.assertEqual(self.sql(
            'select id, 1000 + sum(amount) from (select target id, amount from transfers union all select source, -amount '
            'from transfers union all select id, 0 from accounts) moves group by id order by id'),
            self.sql('select id, cast(balance as signed) from accounts order by id'))
        self.sql('admin check table accounts')
        for what in ('pessimistic transfers', 'optimistic transfers', 'sums', 'nodes killed', 'transfer-leader', 'rebuild-peer'):
            self.assertGreater(self.counts[what], 0, what)

    def test_sysbench(self):
        def sysbench(*arguments):
            done = subprocess.run(
                ['sysbench', 'oltp_read_write', '--mysql-host=127.0.0.1', f'--mysql-port={self.server.port}',
                 '--mysql-user=root', '--mysql-db=test', '--table-size=50000', '--auto-inc=off', '--threads=4',
                 *arguments], text=True, capture_output=True)
            self.assertEqual(done.returncode, 0, done.stdout[-1500:] + done.stderr)
            return done.stdout
        sysbench('prepare')
        with self.beside(self.faults('sbtest1', 50_000)):
            # Beside its usual conflicts: TiDB ends the session where it does not know the outcome of a commit.
            report = sysbench(f'--time={LOAD_SECONDS}', '--mysql-ignore-errors=1213,1020,1205,2013', 'run')
        self.counts['transactions'] = int(re.search(r'transactions: +(\d+)', report)[1])
        self.assertGreater(self.counts['transactions'], 0)
        self.assertEqual(self.sql.value('select count(*) from sbtest1'), '50000')
        self.sql('admin check table sbtest1')

    def test_tpcc_and_its_checks(self):
        self.tpcc(self.server, 'prepare')
        with self.beside(self.faults('tpcc.item', 100_000)):
            report = self.tpcc(self.server, 'run', '--time', f'{LOAD_SECONDS}s')
        self.counts['tpmC'] = float(re.search(r'tpmC: ([\d.]+)', report)[1])
        self.assertGreater(self.counts['tpmC'], 0)
        self.counts['conditions'] = self.check_tpcc(self.server)

    def test_a_second_tidb_takes_over_from_one_that_is_killed(self):
        doomed = self.start_tidb('second', self.endpoints)
        second = doomed.session()
        self.sql('create table shared (id int primary key)')
        second('alter table shared add a int default 7')
        self.sql('insert into shared (id) values (1)')
        self.assertEqual(second('select * from shared'), [('1', '7')])

        def owns_ddl(session):
            return session.value('select tidb_is_ddl_owner()') == '1'
        self.assertNotEqual(owns_ddl(self.sql), owns_ddl(second))
        if owns_ddl(self.sql):
            self.server.resign()
        harness.wait_until('the second to own DDL', lambda: owns_ddl(second))
        second('begin pessimistic')
        second('update shared set a = 8 where id = 1')
        doomed.kill()
        began = time.monotonic()
        self.kill_a_node(threading.Event())
        self.sql('update shared set a = a + 10 where id = 1')
        self.sql('alter table shared add index (a)')
        self.counts['seconds until a change of a table was done'] = round(time.monotonic() - began)
        self.assertEqual(self.sql('select a from shared use index (a)'), [('17',)])
