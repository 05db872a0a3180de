"""Data that must survive a whole run, as opposed to the clients' registers, which are judged for a few seconds each."""
import random
import subprocess
import threading

ROWS_PER_BATCH = 16
VALUE_BYTES = 2048
RECENT_BATCHES = 100


class Ledger:
    """Writes a batch of new rows every second, and deletes most old batches, so that regions split and merge."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._present, self._deleted = set(), set()  # A batch whose last change is unconfirmed is in neither.
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._write_until_stopped, daemon=True)

    def start(self):
        self._thread.start()

    def stop(self):
        self._stop.set()
        self._thread.join()

    def check(self):
        """Returns what is wrong with the rows that the cluster has now."""
        scan = self._run('scan', 'ledger-', 'ledger.', '--limit', '100000', timeout_ms=60_000)
        if scan.returncode != 0:
            return [f'the ledger cannot be read: {scan.stderr}']
        found = dict(line.split('\t') for line in scan.stdout.splitlines())
        lost = [key for batch in self._present for key, value in self._rows(batch) if found.get(key) != value]
        revived = [key for batch in self._deleted for key, _ in self._rows(batch) if key in found]
        print(f'ledger: {len(self._present)} batches present, {len(self._deleted)} deleted')
        problems = [f'{len(keys)} rows are {what}, the first is {min(keys)}'
                    for keys, what in ((lost, 'lost or changed'), (revived, 'back after their deletion')) if keys]
        return problems if self._present else ['no write to the ledger succeeded']

    @staticmethod
    def _rows(batch):
        chance = random.Random(batch)
        return [(f'ledger-{batch:06}-{row:02}', chance.randbytes(VALUE_BYTES).hex()) for row in range(ROWS_PER_BATCH)]

    def _write_until_stopped(self):
        batch = 0
        while not self._stop.wait(1):
            rows = ''.join(f'{key}\t{value}\n' for key, value in self._rows(batch))
            if self._run('batch-put', '-', stdin=rows).returncode == 0:
                self._present.add(batch)
            old = batch - RECENT_BATCHES
            if old in self._present and old % 10 != 0:
                self._present.remove(old)
                if self._run('delete-range', f'ledger-{old:06}-', f'ledger-{old:06}.').returncode == 0:
                    self._deleted.add(old)
            batch += 1

    def _run(self, *words, stdin='', timeout_ms=5000):
        cluster = self._cluster
        return subprocess.run([cluster.binary, *words, *cluster.keyspace, '--endpoint', cluster.net.endpoints(),
                               '--timeout-ms', str(timeout_ms)], input=stdin, capture_output=True, text=True)
