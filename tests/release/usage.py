"""Samples the memory, file descriptors and disk space of processes, and checks that they level off."""
import collections
import contextlib
import os
import pathlib
import shutil

# A figure grows if both its minimum and its peak in the last third of the samples exceed this factor times those of the
# middle third, plus its slack. A leak raises both, but a scheduled backup raises only the peak of whichever node runs
# it. Steady growth from zero gives 2 and 1.5. The disk's slack is one segment of the Raft log.
MAX_GROWTH = 1.15
SLACK = {'memory in MiB': 16, 'file descriptors': 16, 'disk in MiB': 64}


def ranges_of_thirds(samples):
    """Returns the minimum and the peak of each third."""
    thirds = [samples[third * len(samples) // 3:(third + 1) * len(samples) // 3] for third in range(3)]
    return [(min(third, default=0), max(third, default=0)) for third in thirds]


def has_leveled_off(samples, slack):
    _, middle, last = ranges_of_thirds(samples)
    return any(later <= MAX_GROWTH * earlier + slack for earlier, later in zip(middle, last))


class Usage:
    def __init__(self, processes, disks):
        """`processes` maps names to processes that are never restarted, since a restart would hide a leak."""
        self._processes, self._disks = processes, disks
        self._samples = collections.defaultdict(list)

    def sample(self):
        for name, process in self._processes.items():
            with contextlib.suppress(FileNotFoundError):  # Whoever owns the process reports its exit.
                pages = int(pathlib.Path(f'/proc/{process.pid}/statm').read_text().split()[1])
                self._samples[name, 'memory in MiB'].append(pages * os.sysconf('SC_PAGE_SIZE') >> 20)
                self._samples[name, 'file descriptors'].append(len(os.listdir(f'/proc/{process.pid}/fd')))
        fullest = max(shutil.disk_usage(disk).used for disk in self._disks)
        self._samples['the fullest node', 'disk in MiB'].append(fullest >> 20)

    def check(self):
        """Prints the ranges, and returns what has not leveled off."""
        for (name, figure), samples in self._samples.items():
            ranges = ', '.join(f'{low} to {peak}' for low, peak in ranges_of_thirds(samples))
            print(f'{name}, {figure} in each third: {ranges}')
        return [f'{name}: {figure} has not leveled off' for (name, figure), samples in self._samples.items()
                if not has_leveled_off(samples, SLACK[figure])]
