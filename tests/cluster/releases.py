"""The binaries of earlier releases, which are kept in ../shared/compat."""
import atexit
import functools
import lzma
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from harness import PATIENCE_SECONDS

COMPAT = pathlib.Path(__file__).resolve().parents[3] / 'shared/compat'
FIRST = 'dc8d473'
PREVIOUS = 'e98c618'  # Its highest cluster version is 5.
LAST_UNGUARDED = '805910f'  # Its highest cluster version is 6, and it does not check that of its data.
LAST = '813287d'  # Its highest cluster version is 7.
LOADER_ERRORS = ('error while loading shared libraries', 'symbol lookup error', 'not found (required by')


@functools.cache
def binary(commit: str = PREVIOUS) -> str:
    """Returns the path of a release's binary. Skips the calling test if this system cannot run it."""
    if not COMPAT.exists():
        raise unittest.SkipTest('../shared/compat is missing')
    path = pathlib.Path(tempfile.mkdtemp(prefix='rutile-release-'), 'rutile')
    atexit.register(shutil.rmtree, path.parent)
    path.write_bytes(lzma.decompress((COMPAT / commit / 'rutile.xz').read_bytes()))
    path.chmod(0o755)
    probe = subprocess.run([path, '--version'], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    if any(error in probe.stderr for error in LOADER_ERRORS):
        reason = probe.stderr.splitlines()[0].removeprefix(f'{path}: ')
        raise unittest.SkipTest(f'release {commit} needs the libraries of Debian 12: {reason}')
    return str(path)
