"""Makes the calls with which BR backs up and restores a table on one node, for machines that have no BR."""
from __future__ import annotations

import concurrent.futures
import os
import pathlib
import time
import typing

from local_cluster import Cluster, streams

import br_log  # type: ignore[import]
import change_feed  # type: ignore[import]
import protos  # type: ignore[import]

Message = typing.Any
IMPORT = '/import_sstpb.ImportSST/'
CONCURRENT_PIECES = 8
ADVANCER_SECONDS = 12


def call(cluster: Cluster, method: str, response_type: str, **values: object) -> list[Message]:
    request = streams.framed(protos.encode(protos.request_types()[method], values))
    with streams.Connection(cluster.endpoints()) as connection:
        stream = connection.accept_responses().begin(method, request)
        status = connection.reply(stream).status
    responses = [protos.decode(response_type, encoded) for encoded in connection.messages(stream)]
    if status != 0 or any(response.error for response in responses):
        raise SystemExit(f'{method} has failed with status {status}: {responses[-1:]}')
    return responses


def back_up(cluster: Cluster, prefix: bytes, directory: str) -> list[Message]:
    """Returns the pieces of the backup, each with its range and its files."""
    return call(cluster, '/backup.Backup/backup', 'backup.BackupResponse', start_key=prefix, end_key=prefix + b'\xff',
                end_version=change_feed.Client(cluster.endpoints()).timestamp(),
                storage_backend={'local': {'path': directory.encode()}})


def split(cluster: Cluster, pieces: list[Message]) -> list[Message]:
    """Gives every three pieces a region, and returns the region of each."""
    client = change_feed.Client(cluster.endpoints())
    for key in sorted(piece.start_key for piece in pieces)[3::3]:
        client.split(key)
    return [client.region_of(piece.start_key) for piece in pieces]


def restore(cluster: Cluster, prefix: bytes, directory: str, pieces: list[Message], regions: list[Message]) -> None:
    def restore_piece(piece: Message, region: Message) -> None:
        names = {'region_id': region.id, 'region_epoch': vars(region.region_epoch)}
        ssts = [{'uuid': os.urandom(16), 'cf_name': file.cf, 'length': file.size, **names,
                 'range': {'start': piece.start_key, 'end': piece.end_key}} for file in piece.files]
        for sst, file in zip(ssts, piece.files):
            call(cluster, IMPORT + 'Download', 'import_sstpb.DownloadResponse', sst=sst, name=file.name, request_type=1,
                 rewrite_rule={'old_key_prefix': prefix, 'new_key_prefix': prefix},
                 storage_backend={'local': {'path': directory.encode()}})
        if ssts:
            call(cluster, IMPORT + 'MultiIngest', 'import_sstpb.IngestResponse', context=names, ssts=ssts)
    with concurrent.futures.ThreadPoolExecutor(CONCURRENT_PIECES) as pool:
        list(pool.map(restore_piece, pieces, regions))


def log_lag(cluster: Cluster, prefix: bytes, directory: str, seconds: float) -> float:
    """Runs a log backup, advances it as often as TiDB does, and returns the greatest age of its restorable point."""
    br_log.RANGES = ((prefix, prefix + b'\xff'),)
    client = change_feed.Client(cluster.endpoints())
    log = br_log.Log({'local': {'path': directory.encode()}}, br_log.Folder(pathlib.Path(directory)), '')
    task = br_log.Task(client, cluster.nodes, log).start()
    advancer, lag_ms = br_log.Advancer(task, requests_flushes=False), 0
    next_tick = began = time.monotonic()
    while time.monotonic() < began + seconds:
        if time.monotonic() >= next_tick:
            advancer.tick()
            next_tick += ADVANCER_SECONDS
        lag_ms = max(lag_ms, (client.timestamp() - task.checkpoint()) >> 18)
        time.sleep(0.2)
    task.stop()
    advancer.close()
    if not any(name.endswith('.log') for name in log.files):
        raise SystemExit('the log has no rows')
    return lag_ms / 1000
