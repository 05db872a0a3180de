"""What the tests of this directory stand on."""
import contextlib
import os
import shutil
import subprocess
import tempfile
import threading
import unittest

import tidb
from tidb import harness

SEED = int(os.environ.get('RUTILE_TEST_SEED', '1'))
SCALE = float(os.environ.get('RUTILE_TEST_SCALE', '1'))


class SqlTest(unittest.TestCase):
    """A cluster with a TiDB on it, for all tests of a class."""
    NODES = 1
    FLAGS = ()
    TIDB_CONFIG = ''

    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix='rutile-tidb-test-')
        cls.addClassCleanup(scratch.cleanup)
        cls.scratch = scratch.name
        cls.nodes = cls.start_nodes('n', cls.NODES)
        cls.endpoints = harness.endpoints(cls.nodes)
        cls.server = cls.start_tidb('tidb', cls.endpoints)
        cls.sql = cls.server.session()
        cls.addClassCleanup(cls.sql.close)

    @classmethod
    def node_flags(cls):
        return cls.FLAGS

    @classmethod
    def start_nodes(cls, prefix, count):
        """Starts a cluster whose node names begin with `prefix`, and returns its nodes."""
        names = [f'{prefix}{i + 1}' for i in range(count)]
        return cls.enterClassContext(harness.Cluster(cls.scratch, *cls.node_flags(), names=names)).nodes

    @classmethod
    def start_tidb(cls, name, endpoints):
        server = tidb.Server(f'{cls.scratch}/{name}', endpoints, cls.TIDB_CONFIG)
        cls.addClassCleanup(server.kill)
        return server

    def session(self, server=None):
        session = (server or self.server).session()
        self.addCleanup(session.close)
        return session

    @contextlib.contextmanager
    def beside(self, *jobs):
        """Runs each job again and again meanwhile. It gets an event that is set when it is to stop."""
        stop, failures = threading.Event(), []

        def repeat(job):
            try:
                while not stop.is_set():
                    job(stop)
            except Exception as failure:
                failures.append(failure)
                stop.set()
        threads = [threading.Thread(target=repeat, args=(job,)) for job in jobs]
        for thread in threads:
            thread.start()
        try:
            yield stop
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        if failures:
            raise failures[0]

    def tpcc(self, server, *arguments):
        """Runs go-tpc with one warehouse in the database `tpcc`, and returns its output."""
        program = os.environ.get('GO_TPC') or shutil.which('go-tpc')
        if program is None:
            self.skipTest('no go-tpc: see README.md')
        return subprocess.check_output(
            [program, 'tpcc', '-H', '127.0.0.1', '-P', str(server.port), '-D', 'tpcc', '--warehouses', '1', '-T', '4',
             *arguments], text=True, stderr=subprocess.STDOUT, env=dict(os.environ, AWS_EC2_METADATA_DISABLED='true'))

    def check_tpcc(self, server):
        """Asserts TPC-C's consistency conditions, and returns their number."""
        checked = self.tpcc(server, 'check')
        self.assertNotRegex(checked, 'failed|err')
        self.assertGreater(checked.count('begin to check'), 10)
        return checked.count('begin to check')

    def tearDown(self):
        for node in self.nodes:
            self.assertTrue(node.running(), node.output()[-2000:])
