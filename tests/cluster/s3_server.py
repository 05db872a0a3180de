"""A real S3 server on loopback: rclone, which `scripts/install-deps --s3` installs."""
import os
import pathlib
import shutil
import socket
import subprocess
import unittest

from harness import wait_until
from s3_mock import isolate_from_aws

RCLONE = shutil.which('rclone', path=str(pathlib.Path(__file__).resolve().parents[2] / 'build/s3/bin'))
ACCESS_KEY = 'user'
SECRET_KEY = 'password-of-the-bucket'

required = unittest.skipUnless(RCLONE, 'there is no server for S3: scripts/install-deps --s3')


def start(test, directory, port):
    """Serves the bucket `bucket` from `directory` until `test` ends, and points the AWS variables at it."""
    os.makedirs(f'{directory}/bucket')
    server = subprocess.Popen([RCLONE, 'serve', 's3', directory, '--addr', f'127.0.0.1:{port}', '--auth-key',
                               f'{ACCESS_KEY},{SECRET_KEY}', '--config', os.devnull], stderr=subprocess.DEVNULL)
    test.addCleanup(server.wait)
    test.addCleanup(server.kill)

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(('127.0.0.1', port)) == 0
    wait_until('the server for S3', listens)
    isolate_from_aws(test, f'http://127.0.0.1:{port}')
    os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY)
