"""Backups that the cluster schedules itself, whose latest restorable time must restore to the final state."""
import datetime
import json
import re
import time

import contents
import faults
import harness
from workload import succeed

MIN_INTERVAL_SECONDS = 20
# The job gives way to clients, so one backup can take two minutes on a busy machine.
PATIENCE_SECONDS = 600


def location(cluster):
    return f'{cluster.launcher.directory}/scheduled'


def _seconds(text):
    return datetime.datetime.fromisoformat(text).timestamp() if text else 0


def _await(what, condition):
    end = time.monotonic() + PATIENCE_SECONDS
    while not (value := condition()):
        assert time.monotonic() < end, f'waited {PATIENCE_SECONDS} s for {what}'
        time.sleep(1)
    return value


class Schedule:
    def __init__(self, cluster, run_seconds):
        """The periods are so short that backups are made, verified and deleted many times during the faults."""
        self._cluster, self._location = cluster, (location(cluster), *cluster.features.disk_flags)
        every = max(MIN_INTERVAL_SECONDS, run_seconds // 40)
        self._schedule('--every', f'{every}s', '--keep', f'{2 * every}s', '--verify-every', f'{2 * every}s')
        self._seen = set()  # These are the ids of all backups that were ever listed.

    def await_time(self, seconds):
        """Waits until the location has the changes up to that Unix time."""
        _await('the log of the scheduled backups',
               lambda: any(_seconds(backup.get('archived_until')) > seconds for backup in self._backups()))

    def end_backups(self):
        """Leaves only the log backup running. The writers must go on, so that the final restore needs the log."""
        _await('a scheduled backup to expire', lambda: 0 < len(self._backups()) < len(self._seen))
        _await('a verification of the scheduled backups', lambda: self._job()['verified_seconds'])
        self._schedule('--every', '1d')

    def check_restore(self, expected):
        """Restores the latest time that `rutile status` promises, and returns what is wrong. Nobody may be writing."""
        stopped_at = time.time()
        latest = _await('the status to show a later restorable time', lambda: self._latest(stopped_at))
        problems = [f'the scheduled backups have an error: {error}' for error in self._job()['errors']]
        succeed(self._cluster, 'job', 'cancel', 'backup')
        return problems + contents.check_restore(self._cluster, 'schedule', self._location, latest, expected)

    def _schedule(self, *flags):
        succeed(self._cluster, 'backup', 'schedule', *self._location, '--segment', '5s', *flags)

    def _backups(self):
        listed = harness.run('backup', 'list', *self._location, '--json').stdout
        backups = json.loads(listed)['backups'] if listed else []
        self._seen.update(backup['id'] for backup in backups)
        return backups

    def _job(self):
        return json.loads(succeed(self._cluster, 'job', 'list', '--json'))['jobs'][0]

    def _latest(self, after_seconds):
        period = re.search(rf'any time from \S+ to (\S+), in {re.escape(self._location[0])}\n',
                           faults.ask(self._cluster, 'status').stdout)
        return period and _seconds(period[1]) > after_seconds and period[1]
