"""Servers of TiDB's on this machine, for the tests beside this file and for the benchmarks."""
from __future__ import annotations

import os
import pathlib
import shutil
import subprocess
import sys
import typing
import urllib.request

import pymysql  # type: ignore[import]

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests' / 'cluster'))
import harness as harness  # type: ignore[import]  # noqa: E402

Row = tuple[typing.Any, ...]


def program() -> str:
    """Returns the tidb-server that TIDB_SERVER names."""
    found = shutil.which(os.environ.get('TIDB_SERVER', ''))
    if found is None:
        raise SystemExit('error: set TIDB_SERVER to the path of an executable tidb-server')
    return found


def version() -> str:
    """Returns what the server prints about its release and build."""
    return subprocess.run([program(), '-V'], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


class Session:
    def __init__(self, port: int, database: str | None = 'test', timeout_seconds: int = 900) -> None:
        # Values come as the text that TiDB has sent.
        self._connection = pymysql.connect(host='127.0.0.1', port=port, user='root', database=database,
                                           autocommit=True, conv={}, use_unicode=False, charset='utf8mb4',
                                           read_timeout=timeout_seconds)

    def raw(self, statement: str) -> list[Row]:
        with self._connection.cursor() as cursor:
            cursor.execute(statement)
            return list(cursor.fetchall())

    def __call__(self, statement: str) -> list[Row]:
        return [tuple(None if value is None else value.decode(errors='backslashreplace') for value in row)
                for row in self.raw(statement)]

    def value(self, statement: str) -> typing.Any:
        return self(statement)[0][0]

    def warning_count(self) -> int:
        """Returns the number of warnings of the last statement."""
        return int(self._connection._result.warning_count)

    def close(self) -> None:
        self._connection.close()


class Server:
    """On the cluster at `endpoints`; without, on TiDB's embedded store, which has its test coprocessor."""

    def __init__(self, directory: str, endpoints: str | None, config: str = '') -> None:
        os.makedirs(directory, exist_ok=True)
        self.port: int = harness.free_port()
        self.status_port: int = harness.free_port()
        self.log = f'{directory}/tidb.log'
        store = ['--store=unistore', f'--path={directory}/data']
        if endpoints is not None:
            store = ['--store=tikv', f'--path={endpoints}']
        pathlib.Path(f'{directory}/config.toml').write_text(config)
        with open(self.log, 'wb') as log:
            self.process = subprocess.Popen(
                [program(), *store, '--host=127.0.0.1', f'-P={self.port}', '--status-host=127.0.0.1',
                 f'--status={self.status_port}', f'--socket={directory}/socket', f'--temp-dir={directory}/temp',
                 f'--log-slow-query={directory}/slow.log', f'--config={directory}/config.toml'],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=dict(os.environ, AWS_EC2_METADATA_DISABLED='true'))  # The tests stay on this machine.

    def _try_session(self) -> Session | None:
        if self.process.poll() is not None:
            raise AssertionError('TiDB has ended:\n' + pathlib.Path(self.log).read_text(errors='replace')[-2000:])
        try:
            return Session(self.port)
        except pymysql.OperationalError:
            return None

    def session(self) -> Session:
        """Waits until it has started."""
        session: Session = harness.wait_until('TiDB to take clients', self._try_session)
        return session

    def resign(self) -> None:
        """Lets another server own DDL."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        direct.open(f'http://127.0.0.1:{self.status_port}/ddl/owner/resign', b'').close()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
