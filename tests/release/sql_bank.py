"""Transfers between accounts through TiDB, which is a user with the clients' certificate."""
import contextlib
import functools
import os
import random

import pymysql
import tidb
from workload import Loops, grant

ACCOUNTS = 200


def start_tidb(cluster):
    grant(cluster, 'sql', 'admin')
    config = '[security]\n' + ''.join(f'cluster-ssl-{name} = "{os.environ["RUTILE_TLS_" + name.upper()]}"\n'
                                      for name in ('ca', 'cert', 'key'))
    return tidb.Server(f'{cluster.launcher.directory}/tidb', cluster.net.endpoints(), config)


class SqlBank:
    def __init__(self, cluster, seed, cleanup):
        self._server, self._chance = start_tidb(cluster), random.Random(seed)
        cleanup.callback(self._server.kill)
        self._acknowledged = set()
        with contextlib.closing(self._server.session()) as sql:
            sql('create table accounts (id int primary key, balance int, key (balance))')
            sql('create table receipts (number bigint primary key)')
            sql('insert into accounts values ' + ', '.join(f'({number}, 0)' for number in range(ACCOUNTS)))
        self._loops = Loops(0.2, *(functools.partial(self._transfer, mode) for mode in ('optimistic', 'pessimistic')))
        cleanup.callback(self._loops.stop)

    def _transfer(self, mode):
        source, target = self._chance.sample(range(ACCOUNTS), 2)
        number = self._chance.getrandbits(62)
        with contextlib.suppress(pymysql.MySQLError), contextlib.closing(self._server.session()) as sql:
            sql(f'begin {mode}')
            assert sql('select count(*), sum(balance) from accounts') == [(str(ACCOUNTS), '0')]
            sql(f'update accounts set balance = balance - 1 where id = {source}')
            sql(f'update accounts set balance = balance + 1 where id = {target}')
            sql(f'insert into receipts values ({number})')
            sql('commit')
            self._acknowledged.add(number)

    def commits(self):
        return len(self._acknowledged)

    def finish(self):
        """Stops TiDB, which would go on writing, and returns what is wrong."""
        problems = self._loops.stop()
        with contextlib.closing(self._server.session()) as sql:
            sql('admin check table accounts')
            lost = self._acknowledged - {int(number) for number, in sql('select number from receipts')}
        self._server.kill()
        print(f'TiDB: {self.commits()} transfers were acknowledged')
        return problems + ([f'TiDB has lost {len(lost)} transfers'] if lost else [])
