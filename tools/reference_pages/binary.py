"""Runs the rutile binary, as a command or as a temporary node on loopback ports."""
import contextlib
import http.client
import os
import pathlib
import shlex
import socket
import subprocess
import time
from collections.abc import Callable, Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
HOST = '127.0.0.1'
TIMEOUT_SECONDS = 60
START_ATTEMPTS = 3


class GenerationError(Exception):
    """The binary did not behave as expected, so the pages cannot be generated."""


def clean_environment() -> dict[str, str]:
    """Returns the environment without the variables that would point the binary at the user's cluster or keys."""
    return {name: value for name, value in os.environ.items() if not name.startswith('RUTILE_')}


def run(binary: pathlib.Path, *arguments: str, **environment: str) -> str:
    command = [str(binary), *arguments]
    result = subprocess.run(command, capture_output=True, encoding='utf-8', env=clean_environment() | environment,
                            timeout=TIMEOUT_SECONDS)
    if result.returncode != 0:
        raise GenerationError(f'{shlex.join(command)} exited with code {result.returncode}:\n{result.stderr}')
    return result.stdout


def wait_until(condition: Callable[[], bool]) -> bool:
    """Polls `condition`, and returns whether it became true before the timeout."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.05)
    return True


def http_get(address: str, path: str) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request('GET', path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def free_addresses() -> tuple[str, str]:
    with socket.create_server((HOST, 0)) as first, socket.create_server((HOST, 0)) as second:
        return f'{HOST}:{first.getsockname()[1]}', f'{HOST}:{second.getsockname()[1]}'


@contextlib.contextmanager
def running_node(binary: pathlib.Path, directory: pathlib.Path, *flags: str) -> Iterator[tuple[str, str]]:
    """Runs a single node in `directory`, and yields its client address and status address once it is ready."""
    log = directory / 'node.log'

    def is_listening() -> bool:
        return b'serves clients at' in log.read_bytes()

    # Another process can take a free port before the node binds it. The node then exits, and is started again.
    for attempt in range(START_ATTEMPTS):
        address, status_address = free_addresses()
        with log.open('w') as output:
            node = subprocess.Popen([str(binary), 'serve', '--data', str(directory / f'data{attempt}'),
                                     '--listen', address, '--status-listen', status_address, *flags],
                                    stdout=output, stderr=output, env=clean_environment())
        try:
            wait_until(lambda: is_listening() or node.poll() is not None)
            if is_listening() and wait_until(lambda: http_get(status_address, '/readyz')[0] == 200):
                yield address, status_address
                return
            if node.poll() is None:
                break
        finally:
            node.kill()
            node.wait()
    raise GenerationError(f'the node did not become ready:\n{log.read_text(errors="replace")}')
