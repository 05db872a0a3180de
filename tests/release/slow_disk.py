"""Puts the nodes on the disk of bench/fault/disk_model.cc, with the defaults of bench/compare."""
import functools
import pathlib
import struct

CONTROL = struct.Struct('<6q')  # See Control in bench/fault/disk_model.cc.
READ_MICROSECONDS, SYNC_MICROSECONDS, BYTES_PER_SECOND = 1000, 1000, 500 << 20


def _control(node):
    """The model covers the file system of this file. It is outside the data directory, so it survives a wipe."""
    return node.disk / 'disk-model'


def _create_control(node):
    if not _control(node).exists():
        _control(node).write_bytes(CONTROL.pack(READ_MICROSECONDS, SYNC_MICROSECONDS, BYTES_PER_SECOND, 0, 0, 0))


def attach(cluster):
    """Takes effect when the nodes start. The library comes from the same build directory as chaos_client."""
    library = pathlib.Path(cluster.client).resolve().parents[2] / 'bench/librutile_disk_model.so'
    if not library.exists():
        print('SKIPPED: the slow disk, because it is not built; run scripts/build release rutile_disk_model')
        return
    for node in cluster.nodes.values():
        node.environment = {'LD_PRELOAD': str(library), 'RUTILE_DISK_MODEL': str(_control(node))}
        node.before_exec = functools.partial(_create_control, node)  # The disk is not mounted yet.


def reads(cluster):
    """Returns how many reads the model has delayed on each node, over all its restarts."""
    return {name: CONTROL.unpack(_control(node).read_bytes())[3]
            for name, node in cluster.nodes.items() if _control(node).exists()}


def check(cluster, earlier):
    """Returns a problem for each node that has not read from its slow disk since reads() returned `earlier`."""
    delayed = {name: count - earlier[name] for name, count in reads(cluster).items()}
    if delayed:
        print('slow disk: delayed reads since the upgrade: ' + ', '.join(f'{name} {delayed[name]}' for name in delayed))
    return [f'the disk model has delayed no read of {name}' for name, count in delayed.items() if count == 0]
