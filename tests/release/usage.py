"""Samples the memory, file descriptors and disk space of processes, and checks that they level off."""
import collections
import contextlib
import os
import pathlib
import shutil
import time

# A figure has leveled off if its peak in the last third of the samples is at most this factor times its peak in the
# middle third, plus its slack. Steady growth from zero gives 1.5. The disk's slack is one segment of the Raft log.
MAX_GROWTH = 1.15
SLACK = {'memory in MiB': 16, 'file descriptors': 16, 'disk in MiB': 64}


def peaks_of_thirds(samples):
    return [max(samples[third * len(samples) // 3:(third + 1) * len(samples) // 3], default=0) for third in range(3)]


def has_leveled_off(samples, slack):
    _, middle, last = peaks_of_thirds(samples)
    return last <= MAX_GROWTH * middle + slack


class Usage:
    def __init__(self, processes, disks, record):
        """`processes` maps names to processes that are never restarted, since a restart would hide a leak.

        Each sample is also written to the file `record` with its time, so that a peak can be looked up in the logs.
        """
        self._processes, self._disks, self._record = processes, disks, record
        self._samples = collections.defaultdict(list)

    def sample(self):
        for name, process in self._processes.items():
            with contextlib.suppress(FileNotFoundError):  # Whoever owns the process reports its exit.
                pages = int(pathlib.Path(f'/proc/{process.pid}/statm').read_text().split()[1])
                self._add(name, 'memory in MiB', pages * os.sysconf('SC_PAGE_SIZE') >> 20)
                self._add(name, 'file descriptors', len(os.listdir(f'/proc/{process.pid}/fd')))
        fullest = max(shutil.disk_usage(disk).used for disk in self._disks)
        self._add('the fullest node', 'disk in MiB', fullest >> 20)

    def check(self):
        """Prints the peaks, and returns what has not leveled off."""
        for (name, figure), samples in self._samples.items():
            print(f'{name}, peak {figure} in each third: {peaks_of_thirds(samples)}')
        return [f'{name}: {figure} has not leveled off' for (name, figure), samples in self._samples.items()
                if not has_leveled_off(samples, SLACK[figure])]

    def _add(self, name, figure, value):
        self._samples[name, figure].append(value)
        print(time.strftime('%F %T'), name, figure, value, sep='\t', file=self._record, flush=True)
