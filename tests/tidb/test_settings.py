"""Conflicting transactions under TiDB's system variables, and statements that must give TiKV's results."""
import collections
import concurrent.futures
import contextlib
import hashlib
import json
import random
import re
import sys

import pymysql

import tidb
from br_fixture import BrTest
from fixture import SCALE, SEED, SqlTest
from tidb import harness

# An optimistic lock can block a transaction for 3 s. A forgotten pessimistic lock blocks it for 20 s.
LONG_WAIT_SECONDS = 15
SESSIONS, TRANSACTIONS, ACCOUNTS, SEATS, OPENING = 5, 25, 8, 3, 1000

DUPLICATE, UNKNOWN, LOCK_WAIT_TIMEOUT, DEADLOCK = 1062, 1105, 1205, 1213
CANNOT_RETRY, RETRYABLE, DEFERRED_CHECK_ABORT, WRITE_CONFLICT = 8002, 8022, 8147, 9007
LOCK_LOST = 'PessimisticLockNotFound'  # TiDB has no code for it.

SWITCH = ('off', 'on')
SESSION_VARIABLES = {
    'transaction_isolation': ('REPEATABLE-READ', 'READ-COMMITTED'),
    'tidb_enable_async_commit': SWITCH,
    'tidb_enable_1pc': SWITCH,
    'tidb_guarantee_linearizability': SWITCH,
    'tidb_pessimistic_txn_fair_locking': SWITCH,
    'tidb_constraint_check_in_place': SWITCH,
    'tidb_foreign_key_check_in_shared_lock': SWITCH,
    'tidb_lock_unchanged_keys': SWITCH,
    'tidb_rc_write_check_ts': SWITCH,
    'tidb_txn_assertion_level': ('OFF', 'FAST', 'STRICT'),
    'tidb_row_format_version': (1, 2),
    'tidb_replica_read': ('leader', 'follower', 'leader-and-follower', 'prefer-leader', 'closest-replicas',
                          'closest-adaptive', 'learner'),
    'tidb_load_based_replica_read_threshold': ('0s', '1ms', '1s'),
    'tikv_client_read_timeout': (0, 500),
    'tidb_enable_paging': SWITCH,
    'tidb_min_paging_size': (1, 128),
    'tidb_store_batch_size': (0, 4),
    'tidb_enable_chunk_rpc': SWITCH,
    'tidb_opt_projection_push_down': SWITCH,
}
GLOBAL_VARIABLES = {
    'tidb_rc_read_check_ts': SWITCH,
    'tidb_force_priority': ('NO_PRIORITY', 'LOW_PRIORITY', 'HIGH_PRIORITY'),
    'tidb_enable_collect_execution_info': SWITCH,
    'tidb_enable_tso_follower_proxy': SWITCH,
    'tidb_tso_client_rpc_mode': ('DEFAULT', 'PARALLEL', 'PARALLEL-FAST'),
    'pd_enable_follower_handle_region': SWITCH,
    'tidb_enable_batch_query_region': SWITCH,
}

# These queries use a table scan, an index scan, an index look-up and a batch get.
TOTALS = [f'select count({column}), sum(balance) from accounts {rest}' for column, rest in (
    ('*', 'use index ()'), ('*', 'use index (by_balance)'), ('note', 'use index (by_balance)'),
    ('*', f'where id in {tuple(range(ACCOUNTS))}'))]
TOTAL = [(str(ACCOUNTS), str(ACCOUNTS * OPENING))]


def draw(session, chance, variables, scope='session'):
    """Sets each variable to one of its choices, and returns the values."""
    values = {name: chance.choice(choices) for name, choices in variables.items()}
    session('set ' + ', '.join(f'@@{scope}.{name} = {value!r}' for name, value in values.items()))
    return values


def cause(error):
    """Returns the code of an error, or of the one that it wraps."""
    code, message = error.args[0], str(error.args[-1])
    if code == DEFERRED_CHECK_ABORT and (inner := re.search(r'\[\w+:(\d+)\]', message)):
        return int(inner[1])
    if code in (UNKNOWN, DEFERRED_CHECK_ABORT):
        if LOCK_LOST in message:
            return LOCK_LOST
        if 'lock wait timeout' in message:  # READ COMMITTED returns client-go's error without its code.
            return LOCK_WAIT_TIMEOUT
    return code


def impatient(server, database='test'):
    """Returns a session in which a long wait fails with error 2013."""
    return contextlib.closing(tidb.Session(server.port, database, LONG_WAIT_SECONDS))


class Teller:
    """Runs transactions in one session, each under new variables, and remembers the effects of those that commit."""

    def __init__(self, test, session, chance, modes, deferred, dml_types):
        self.test, self.sql, self.chance, self.deferred = test, session, chance, deferred
        self.mixed, self.dml_types = len(modes) > 1, dml_types
        self.variables = dict(
            SESSION_VARIABLES, tidb_txn_mode=modes, tidb_dml_type=('standard',),
            tidb_constraint_check_in_place_pessimistic=SWITCH if deferred else ('on',),
            # As in TiKV, only a timeout ends a deadlock with a prewrite or a flush.
            innodb_lock_wait_timeout=(1 if self.mixed else 50,))
        self.values = {}
        self.effects, self.outcomes = collections.Counter(), collections.Counter()

    def optimistic(self):
        return self.values['tidb_txn_mode'] == 'optimistic'

    def allowed(self):
        if self.optimistic():
            return {DUPLICATE, WRITE_CONFLICT, RETRYABLE, CANNOT_RETRY}
        # A deferred check rolls back the owner of a lock that is in its way.
        return ({DUPLICATE, DEADLOCK} | ({WRITE_CONFLICT, RETRYABLE, LOCK_LOST} if self.deferred else set())
                | ({LOCK_WAIT_TIMEOUT} if self.mixed else set()))

    def run(self):
        for _ in range(TRANSACTIONS):
            self.values = draw(self.sql, self.chance, self.variables)
            works = [self.transfer] * 3 + [self.audit] + ([self.transfer_in_autocommit] if self.optimistic() else [])
            work = self.chance.choice(works)
            try:
                # With a generator of its own, a transaction that fails early does not change the later ones.
                self.effects.update(work(random.Random(self.chance.random())))
                self.outcomes[work.__name__] += 1
            except pymysql.MySQLError as error:
                self.test.assertIn(cause(error), () if work == self.audit else self.allowed(), (error, self.values))
                self.outcomes[cause(error)] += 1
                self.sql('rollback')

    def transfer(self, chance):
        source, target = chance.sample(range(ACCOUNTS), 2)
        amount, seat = chance.randrange(1, 50), chance.randrange(SEATS)
        effects = {('account', source): -amount, ('account', target): amount}
        self.sql('begin')
        self.test.assertEqual(self.sql(chance.choice(TOTALS)), TOTAL, self.values)
        balance = int(self.sql.value(f'select balance from accounts where id = {source} for update'))
        self.sql(f'update accounts set balance = {balance - amount} where id = {source}')
        self.sql(f'update accounts set balance = balance + {amount} where {chance.choice(("id", "id + 0"))} = {target}')
        extra = chance.choice(('book', 'cancel', 'change parent', None))
        if extra == 'book':
            self.sql(f'insert into bookings values ({chance.getrandbits(62)}, {seat}, 1)')
            effects['seat', seat] = 1
        elif extra == 'cancel':
            self.sql(f'delete from bookings where seat = {seat}')
            effects['seat', seat] = -int(self.sql.value('select row_count()'))
        elif extra == 'change parent':
            self.sql('update halls set changes = changes + 1 where id = 1')
            effects['hall', 1] = 1
        end = chance.choice(['commit'] * 9 + ['rollback'])
        self.sql(end)
        return effects if end == 'commit' else {}

    def transfer_in_autocommit(self, chance):
        source, target = chance.sample(range(ACCOUNTS), 2)
        self.values |= draw(self.sql, chance, {'tidb_dml_type': self.dml_types,
                                               'tidb_constraint_check_in_place': ('off',)})
        self.sql(f'update accounts set balance = balance + if(id = {source}, -1, 1) where id in ({source}, {target})')
        return {('account', source): -1, ('account', target): 1}

    def audit(self, chance):
        rows = 'select id, balance from accounts {} order by id'.format
        self.sql("set transaction_isolation = 'REPEATABLE-READ'")
        self.sql('begin')
        seen = self.sql(rows('use index ()'))
        timestamp = self.sql.value('select @@tidb_current_ts')
        self.test.assertEqual(self.sql(rows('use index (by_balance)')), seen, self.values)
        self.sql('commit')
        self.sql(f"set tidb_snapshot = '{timestamp}'")
        self.test.assertEqual(self.sql(rows('')), seen, self.values)
        self.sql("set tidb_snapshot = ''")
        self.sql(f'start transaction read only as of timestamp tidb_parse_tso({timestamp})')
        self.test.assertEqual(self.sql(chance.choice(TOTALS)), TOTAL, self.values)
        self.sql('commit')
        self.sql("set tidb_read_consistency = 'weak'")  # Such a read may see a part of a transaction.
        self.test.assertEqual(len(self.sql(rows('use index ()'))), ACCOUNTS, self.values)
        self.sql("set tidb_read_consistency = 'strict'")
        return {}


class Combinations(SqlTest):
    """A seed determines the variables and the statements, but not how the sessions interleave."""
    NODES = 3

    def create(self, database, split):
        self.sql(f'create database {database}')
        self.sql(f'use {database}')
        self.sql('create table accounts (id int primary key, balance int, note text, key by_balance (balance))')
        self.sql('insert into accounts values '
                 + ', '.join(f"({i}, {OPENING}, repeat('x', {i * 60}))" for i in range(ACCOUNTS)))
        if split:
            self.sql(f'split table accounts by (0), ({ACCOUNTS // 2})')
        self.sql('create table halls (id int primary key, changes int)')
        self.sql('insert into halls values (1, 0)')
        self.sql('create table bookings (id bigint primary key, seat int, hall int, unique key by_seat (seat), '
                 'foreign key (hall) references halls (id))')

    def check(self, effects):
        found = self.sql(f"select 'account', id, balance - {OPENING} from accounts "
                         "union all select 'seat', seat, count(*) from bookings use index () group by seat "
                         "union all select 'hall', id, changes from halls")
        self.assertEqual({(kind, int(key)): int(n) for kind, key, n in found if int(n)},
                         {key: n for key, n in effects.items() if n})
        self.assertLessEqual({effects['seat', seat] for seat in range(SEATS)}, {0, 1})
        self.sql('admin check table accounts')
        self.sql('admin check table bookings')

    def run_round(self, seed, modes, deferred):
        database = f'{"_".join(modes)}_{deferred:d}_{seed}'
        chance = random.Random(database)
        # By turns, the keys of a table go into one request, into several regions, or into a request each.
        layout = ('together', 'split', 'apart')[seed % 3]
        self.create(database, split=layout == 'split')
        variables = dict(GLOBAL_VARIABLES, tidb_txn_commit_batch_size=(1 if layout == 'apart' else 16384,))
        print(f'seed {seed}:', draw(self.sql, chance, variables, 'global'), file=sys.stderr)
        # A first flush that fails in part blocks others for 20 s. tests/clients/README.md describes this client bug.
        dml_types = ('standard', 'bulk') if layout == 'together' else ('standard',)

        def tell(own_seed):
            with impatient(self.server, database) as session:
                teller = Teller(self, session, random.Random(own_seed), modes, deferred, dml_types)
                teller.run()
                return teller
        effects, outcomes = collections.Counter(), collections.Counter()
        with concurrent.futures.ThreadPoolExecutor(SESSIONS) as pool:
            for teller in pool.map(tell, [chance.random() for _ in range(SESSIONS)]):
                effects.update(teller.effects)
                outcomes.update(teller.outcomes)
        print(dict(outcomes), file=sys.stderr)
        self.assertGreater(outcomes['transfer'], 0)
        self.check(effects)

    def run_rounds(self, *modes, deferred=False):
        harness.await_ingestion(self.nodes)  # That cluster version also has shared locks.
        for seed in range(SEED, SEED + max(1, int(6 * SCALE))):
            with self.subTest(seed=seed):
                self.run_round(seed, modes, deferred)

    def test_pessimistic_transactions_fail_only_by_deadlocks_and_duplicates(self):
        self.run_rounds('pessimistic')

    def test_deferred_checks_keep_keys_unique(self):
        self.run_rounds('pessimistic', deferred=True)

    def test_optimistic_and_pipelined_transactions_lose_no_update(self):
        self.run_rounds('optimistic')

    def test_all_kinds_of_transaction_are_isolated_from_each_other(self):
        self.run_rounds('optimistic', 'pessimistic', deferred=True)


class AsOnTikv(BrTest):
    FLAGS = ('--max-entry-bytes', '32MiB')
    # By default, TiDB caches only results that took 5 ms.
    TIDB_CONFIG = '[tikv-client.copr-cache]\nadmission-min-process-ms = 0\n'

    def ids(self, rest):
        return [int(key) for key, in self.sql(f'select id from {rest} order by id')]

    def test_deferred_checks_of_each_others_locked_keys_do_not_wait(self):
        self.sql('create table seats (id int primary key)')
        sessions = {key: self.enterContext(impatient(self.server)) for key in (1, 2)}
        for key, session in sessions.items():
            session('set tidb_constraint_check_in_place_pessimistic = off')
            session('begin pessimistic')
            session(f'select * from seats where id = {3 - key} for update')
            session(f'insert into seats values ({key})')
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            commits = {key: pool.submit(session, 'commit') for key, session in sessions.items()}
        for commit in commits.values():
            if error := commit.exception():
                self.assertIn(cause(error), (WRITE_CONFLICT, RETRYABLE, LOCK_LOST), error)
        self.assertEqual(self.ids('seats'), [key for key, commit in commits.items() if not commit.exception()])
        self.sql('admin check table seats')

    def test_a_checked_read_sees_the_latest_commit(self):
        self.sql('create table counters (id int primary key, n int)')
        self.sql('insert into counters values (1, 0), (2, 0)')
        self.sql('set global tidb_rc_read_check_ts = on')
        self.addCleanup(self.sql, 'set global tidb_rc_read_check_ts = off')
        reader = self.session()
        reader("set transaction_isolation = 'READ-COMMITTED'")
        reader('begin pessimistic')
        for n, (rest, rows) in enumerate((('where id = 1', 1), ('where id in (1, 2)', 2), ('where n >= 0', 2),
                                          ('order by id desc limit 1', 1))):
            self.assertEqual(reader(f'select n from counters {rest}'), [(str(n),)] * rows)
            self.sql('update counters set n = n + 1')
            self.assertEqual(reader(f'select n from counters {rest}'), [(str(n + 1),)] * rows)
        reader('commit')

    def test_the_coprocessor_cache_hits_and_respects_snapshots(self):
        self.sql('create table sales (id int primary key, n int)')
        self.sql('insert into sales values ' + ','.join(f'({i}, 1)' for i in range(20000)))
        query = 'select sum(n) from sales'
        harness.wait_until('a cache hit', lambda: float(
            re.search(r'copr_cache_hit_ratio: ([\d.]+)', str(self.sql(f'explain analyze {query}')))[1]))
        self.assertEqual(self.sql.value(query), '20000')
        old = self.session()
        old('start transaction with consistent snapshot')
        self.sql('update sales set n = 2 where id = 7')
        for _ in range(3):
            self.assertEqual(old.value(query), '20000')
            self.assertEqual(self.sql.value(query), '20001')

    def test_regexp_classes_cover_unicode(self):
        words = ('plain', 'café', '東京', '123', '１２３', 'a b', 'a\u3000b', 'caf')
        self.sql('create table words (id int primary key, word varchar(40))')
        self.sql('insert into words values ' + ', '.join(f"({i}, '{word}')" for i, word in enumerate(words, 1)))
        for pattern, ids in (('^[a-z]+$', [1, 8]), (r'^\\w+$', [1, 2, 3, 4, 5, 8]), (r'\\W', [6, 7]),
                             (r'^\\d+$', [4, 5]), (r'a\\sb', [6, 7]), (r'\\bcaf\\b', [8])):
            with self.subTest(pattern):
                self.assertEqual(self.ids(f"words where word regexp '{pattern}'"), ids)

    def test_a_regexp_searches_a_long_row(self):
        self.sql('create table documents (id int primary key, body mediumtext)')
        self.sql("insert into documents values (1, 'write to help@example.com'), (2, 'no address'), "
                 "(3, concat(repeat('some text ', 200000), 'sales@example.com'))")
        self.assertEqual(self.ids("documents where body regexp '[a-z0-9._-]{1,64}@[a-z0-9.-]{1,255}[.][a-z]{2,24}'"),
                         [1, 3])

    def test_a_restore_makes_no_unsupported_call(self):
        self.sql('create table orders (id int primary key)')
        self.sql('insert into orders values (1), (2)')
        self.sql(f"backup table orders to '{self.storage()}'")
        self.sql('drop table orders')
        self.sql(f"restore table orders from '{self.storage()}'")
        self.assertEqual(self.ids('orders'), [1, 2])
        status = json.loads(harness.run('status', '--json', at=self.endpoints).stdout)
        self.assertNotRegex(str(status['warnings']), 'support|ImportSST|/pd/')

    def test_a_row_of_20_mib_is_stored(self):
        session, repeats = self.session(), 20 << 16
        session(f'set tidb_txn_entry_size_limit = {64 << 20}')
        session('create table files (id int primary key, body longblob)')
        session(f"insert into files values (1, repeat('0123456789abcdef', {repeats}))")
        for condition in ('id = 1', 'id >= 1'):
            self.assertEqual(session.value(f'select md5(body) from files where {condition}'),
                             hashlib.md5(b'0123456789abcdef' * repeats).hexdigest())
