"""`br log` and `br restore point`, with a bank that changes its schema while nodes and the storage fail."""
import json
import pathlib
import random
import time

from br_fixture import BrTest, fill, needs_br, rows_digest
from fixture import SEED
from tidb import harness

ACCOUNTS = 2000


@needs_br
class Points(BrTest):
    NODES = 3
    FLAGS = ('--region-bytes', '1MiB')

    def now(self):
        return int(self.sql('show master status')[0][1])

    def log(self, verb, *flags):
        return self.br_ok('log', verb, '--task-name', 'pitr', *flags, at=self.nodes, storage=self.storage('log'))

    def await_checkpoint(self):
        def checkpoint():
            output = self.log('status', '--json')
            return json.loads(next(line for line in output.splitlines() if line.startswith('[{')))[0]['checkpoint']
        ts, deadline = self.now(), time.monotonic() + 300
        while checkpoint() < ts:
            self.assertLess(time.monotonic(), deadline, 'the checkpoint is stuck')

    def transfer(self):
        for _ in range(50):
            payer, payee = self.chance.sample(range(ACCOUNTS), 2)
            self.sql(f'update bank.accounts set balance = balance + if(id = {payer}, -1, 1) '
                     f'where id in ({payer}, {payee})')
            self.points.append(self.now())

    def state(self, sql):
        return {table: (rows_digest(sql, f'bank.{table}'), [row[2] for row in sql(f'show index from bank.{table}')])
                for table, in sql('show tables from bank')}

    def run_bank(self):
        for statement in ('alter table bank.accounts add index by_balance (balance)',
                          'create table bank.gone (id int primary key)', 'insert into bank.gone values (1)',
                          f'split table bank.accounts between (0) and ({ACCOUNTS}) regions 8',
                          'alter table bank.accounts add column note int default 7', 'drop table bank.gone'):
            self.sql(statement)
            self.transfer()
        for node in self.nodes:
            node.kill()
            self.transfer()
            node.start().await_serving()
        directory = pathlib.Path(self.storage('log').removeprefix('local://'))
        aside = directory.rename(f'{directory}.aside')
        directory.touch()
        self.transfer()
        harness.wait_until('the outage', lambda: 'cannot write BR' in harness.run('status', at=self.endpoints).stdout)
        directory.unlink()
        aside.rename(directory)
        for verb in ('pause', 'resume'):
            self.log(verb)
            self.transfer()

    def test_ten_points_equal_the_snapshots_of_the_source(self):
        self.chance, self.points = random.Random(SEED), []
        self.sql("set global tidb_gc_life_time = '24h'")
        self.log('start')
        self.sql('create database bank')
        self.sql('create table bank.accounts (id int primary key, v blob, balance int default 0)')
        fill(self.sql, 'bank.accounts', ACCOUNTS)
        self.await_checkpoint()
        before = self.now()
        self.br_ok('backup', 'full', at=self.nodes, storage=self.storage('full'))
        self.run_bank()
        self.await_checkpoint()
        self.log('stop')
        self.br_ok('log', 'truncate', '--until', str(before), '--yes', at=self.nodes, storage=self.storage('log'))

        past = self.session()
        for number, ts in enumerate(self.chance.sample(self.points, 10)):
            nodes = self.start_nodes(f'target{number}-', 1)
            server = self.start_tidb(f'tidb{number}', harness.endpoints(nodes))
            self.br_ok('restore', 'point', '--full-backup-storage', self.storage('full'), '--restored-ts', str(ts),
                       at=nodes, storage=self.storage('log'))
            past(f"set tidb_snapshot = '{ts}'")
            restored = self.session(server)
            restored('admin check table bank.accounts')
            self.assertEqual(self.state(restored), self.state(past), ts)
            server.kill()
            nodes[0].kill()
