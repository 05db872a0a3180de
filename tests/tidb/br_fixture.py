"""Runs PingCAP's `br`, and fills and compares the tables that the tests of BR use."""
import contextlib
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from fixture import SqlTest
from tidb import harness

PROGRAM = os.environ.get('BR') or shutil.which('br')
needs_br = unittest.skipUnless(PROGRAM, 'no br on the PATH or in BR')

# TiKV stores values of up to 255 bytes in write records. From 128 bytes, Rutile encodes their length differently.
VALUE_SIZES = (127, 128, 255, 256, 1000)
ROW_KEY_BYTES = 19
ROW_HEADER_BYTES = 9  # This holds for a row with one column beside its integer primary key.
TIMEOUT_SECONDS = 400


def br(*arguments, at, storage):
    """Runs `br` against the nodes `at`. The result has its output in `stdout`, and its last warnings in `log`."""
    with tempfile.TemporaryDirectory(prefix='rutile-br-') as scratch:
        log = pathlib.Path(scratch, 'br.log')
        result = subprocess.run(
            [PROGRAM, *arguments, '--pd', harness.endpoints(at), '--storage', storage, '--log-file', log],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace',
            timeout=TIMEOUT_SECONDS, env=dict(os.environ, AWS_EC2_METADATA_DISABLED='true', TMPDIR=scratch))
        if result.returncode != 0 and log.exists():
            warnings = [line[:500] for line in log.read_text(errors='replace').splitlines() if '[INFO]' not in line]
            result.log = '\n'.join(warnings[-15:])
        else:
            result.log = ''
        return result


def ssts(storage, column_family=''):
    """Returns the SSTs of a backup in a directory, the largest first."""
    found = pathlib.Path(storage.removeprefix('local://')).rglob(f'*{column_family}.sst')
    return sorted(found, key=lambda path: path.stat().st_size, reverse=True)


def fill(sql, table, rows, sizes=VALUE_SIZES):
    """Inserts random values into the columns `id` and `v`. A row without other columns has one of `sizes`."""
    lengths = ', '.join(str(size - ROW_HEADER_BYTES) for size in sizes)
    sql(f'set cte_max_recursion_depth = {rows}')
    sql(f'insert into {table} (id, v) with recursive ids (id) as (select 0 union all select id + 1 from ids '
        f'where id < {rows - 1}) select id, random_bytes(elt(1 + id % {len(sizes)}, {lengths})) from ids')


def create_shop(sql, database):
    """Creates tables with each kind of key and value."""
    sql(f'create database {database}')
    sql(f'create table {database}.sizes (id int primary key, v blob)')
    sql(f'create table {database}.parts (id int primary key, v blob, a int as (id % 7) stored, key by_a (a)) '
        'partition by hash (id) partitions 3')
    sql(f"create table {database}.names (id int, v blob, name varchar(20) as (concat('Né', id)) stored, "
        'unique key by_name (name)) collate utf8mb4_general_ci')
    sql(f'create table {database}.vacant (id int primary key)')
    fill(sql, f'{database}.sizes', 3000)  # This is too large for one log entry, so a restore ingests SSTs.
    fill(sql, f'{database}.parts', 300)
    fill(sql, f'{database}.names', 100)
    sql(f'delete from {database}.names where id < 10')
    sql(f"update {database}.names set v = 'second version' where id < 20")


def contents(sql, database):
    """Checks the indexes of each table, and returns its definition, a digest of its rows, and its size."""
    tables = {}
    for table, in sql(f'show tables from {database}'):
        name = f'{database}.{table}'
        sql(f'admin check table {name}')
        tables[table] = {'definition': re.sub(r' AUTO_INCREMENT=\d+', '', sql(f'show create table {name}')[0][1]),
                         'rows': rows_digest(sql, name),
                         # The CRC is left out, because it covers the table id, which a restore changes.
                         'pairs and bytes': sql(f'admin checksum table {name}')[0][3:]}
    return tables


def rows_digest(sql, table):
    rows = sorted(map(repr, sql.raw(f'select * from {table}')))
    return len(rows), hashlib.sha256(''.join(rows).encode()).hexdigest()


class BrAssertions:
    def br_ok(self, *arguments, **where):
        result = br(*arguments, **where)
        self.assertEqual(result.returncode, 0, f'{result.stdout[-3000:]}\n{result.log}')
        return result.stdout

    def br_fails(self, message, *arguments, **where):
        """`message` is a regular expression for what `br` must print."""
        result = br(*arguments, **where)
        self.assertNotEqual(result.returncode, 0, result.stdout[-3000:])
        self.assertRegex(result.stdout, message, result.log)


class BrTest(BrAssertions, SqlTest):
    """A cluster with a TiDB, whose nodes may use one directory and one bucket for backups."""
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.s3_port = harness.free_port()
        super().setUpClass()

    @classmethod
    def node_flags(cls):
        os.makedirs(f'{cls.scratch}/backups', exist_ok=True)
        return (*cls.FLAGS, '--external-storage', f'{cls.scratch}/backups,http://127.0.0.1:{cls.s3_port}/bucket')

    @classmethod
    def start_nodes(cls, prefix, count):
        nodes = super().start_nodes(prefix, count)
        harness.await_ingestion(nodes)
        return nodes

    def storage(self, name=''):
        return f'local://{self.scratch}/backups/{self._testMethodName}{name}'

    @contextlib.contextmanager
    def damaged(self, path, replacement):
        """Replaces a file's bytes for a while, or removes the file if `replacement` is None."""
        original = path.read_bytes()
        path.unlink()
        if replacement is not None:
            path.write_bytes(replacement)
        try:
            yield
        finally:
            path.write_bytes(original)
