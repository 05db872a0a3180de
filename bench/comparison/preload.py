"""Runs a node with one of the LD_PRELOAD libraries in bench/fault."""
from __future__ import annotations

import functools
import mmap
import pathlib
import subprocess
import sys

from local_cluster import Node

from .systems import Failure

ROOT = pathlib.Path(__file__).resolve().parents[2]


@functools.cache
def _library(name: str) -> str:
    library = ROOT / f'build/release/bench/librutile_{name}.so'
    if subprocess.run([ROOT / 'scripts/build', 'release', f'rutile_{name}'], stdout=sys.stderr).returncode:
        raise Failure(f'cannot build {library}')
    return str(library)


def attach(node: Node, name: str, shared_bytes: int) -> mmap.mmap:
    """Makes the node load the library from its next start on, and returns the memory that they share."""
    path = pathlib.Path(f'{node.directory}.{name}')
    path.write_bytes(bytes(shared_bytes))
    node.environment = {'LD_PRELOAD': _library(name), f'RUTILE_{name.upper()}': str(path)}
    with open(path, 'r+b') as file:
        return mmap.mmap(file.fileno(), shared_bytes)
