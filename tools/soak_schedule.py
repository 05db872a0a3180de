"""Decides which jobs of scripts/soak run and for how long, and sums up their outcomes. It starts no processes."""
from __future__ import annotations

import collections
import dataclasses
import enum
import json
import math
import pathlib
from collections.abc import Callable

EXIT_FAILED, EXIT_INCOMPLETE = 1, 3
# A shorter turn of a repeating job would end before it has checked anything.
MIN_TURN_SECONDS = 60
# A repeating job may exceed the end of the run by this much, to start its cluster and to check its history.
GRACE_SECONDS = 600


class Verdict(enum.Enum):
    PASSED = 'passed'
    FAILED = 'failed'
    SKIPPED = 'skipped'  # Something that the job needs is not installed.
    UNFINISHED = 'unfinished'  # The job was stopped before its end.
    NOT_STARTED = 'not started'


@dataclasses.dataclass(frozen=True)
class Job:
    """A shell command. If it contains `{seconds}`, it is a repeating job, which runs for as long as it is told."""
    name: str
    minutes: float  # The expected duration on two cores, or one turn of a repeating job.
    command: str

    @property
    def repeats(self) -> bool:
        return '{seconds}' in self.command


@dataclasses.dataclass(frozen=True)
class Outcome:
    job: Job
    verdict: Verdict
    seconds: float = 0
    detail: str = ''  # The reason for the verdict, or the command that reproduces a failure.


class History:
    """The file that records when each job last ran to its end, and how long it takes on this machine."""

    def __init__(self, path: pathlib.Path) -> None:
        self._path = path
        try:
            self._jobs: dict[str, dict[str, float]] = dict(json.loads(path.read_text()))
        except (FileNotFoundError, ValueError, TypeError):  # Without a history, every job is due.
            self._jobs = {}

    def completed_at(self, job: Job) -> float:
        """Returns a Unix time, or 0 if the job has never completed."""
        return self._jobs.get(job.name, {}).get('completed_at', 0)

    def has_failed(self, job: Job) -> bool:
        return bool(self._jobs.get(job.name, {}).get('failed'))

    def expected_seconds(self, job: Job) -> float:
        return self._jobs.get(job.name, {}).get('seconds', job.minutes * 60)

    def longest_waiting_first(self, jobs: list[Job]) -> list[Job]:
        return sorted(jobs, key=lambda job: (self.completed_at(job), job.repeats))

    def record(self, outcome: Outcome, now: float) -> None:
        job = outcome.job
        entry = self._jobs.setdefault(job.name, {})
        if outcome.verdict in (Verdict.PASSED, Verdict.FAILED):
            entry['completed_at'] = now
            entry['failed'] = outcome.verdict is Verdict.FAILED
        if not job.repeats and outcome.verdict is Verdict.PASSED:
            entry['seconds'] = outcome.seconds
        if not job.repeats and outcome.verdict is Verdict.UNFINISHED:
            # The job stays first in line, and must not use up another run that is too short for it.
            entry['seconds'] = max(self.expected_seconds(job), 1.5 * outcome.seconds)
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.write_text(json.dumps(self._jobs, indent=1))


@dataclasses.dataclass
class Soak:
    """One run. Each job gets one turn, the longest waiting first, and the repeating jobs share the remaining time."""
    jobs: list[Job]
    is_named: bool  # The user has requested these jobs by name, so each of them must run.
    history: History
    execute: Callable[[Job, float, float], Outcome]  # Its arguments are the job, its turn and its time limit.
    clock: Callable[[], float]
    outcomes: list[Outcome] = dataclasses.field(default_factory=list)

    def run(self, seconds: float) -> None:
        """With infinite `seconds`, each job runs exactly once."""
        end = self.clock() + seconds
        again: collections.deque[Job] = collections.deque()
        ordered = self.history.longest_waiting_first(self.jobs)
        for position, job in enumerate(ordered):
            left = end - self.clock()
            if left < (1 if self.is_named else self._needed_seconds(job)):
                continue
            share = left / (len(ordered) - position) if self.is_named else left
            if self._turn(job, max(share, MIN_TURN_SECONDS), left) and job.repeats:
                again.append(job)
        while again and MIN_TURN_SECONDS <= (left := end - self.clock()) < math.inf:
            job = again.popleft()
            if self._turn(job, left, left):
                again.append(job)

    def _needed_seconds(self, job: Job) -> float:
        return MIN_TURN_SECONDS if job.repeats else self.history.expected_seconds(job)

    def _turn(self, job: Job, share: float, left: float) -> bool:
        self.outcomes.append(Outcome(job, Verdict.UNFINISHED, detail='it was interrupted'))  # Until it returns.
        outcome = self.execute(job, min(job.minutes * 60, share), left + (GRACE_SECONDS if job.repeats else 0))
        self.history.record(outcome, self.clock())
        self.outcomes[-1] = outcome
        return outcome.verdict is Verdict.PASSED

    def _result(self, job: Job) -> Outcome:
        """Combines the turns of a job. The last one decides, because a job repeats only while it passes."""
        turns = [outcome for outcome in self.outcomes if outcome.job == job]
        if turns:
            result = dataclasses.replace(turns[-1], seconds=sum(turn.seconds for turn in turns))
        else:
            minutes = math.ceil(self._needed_seconds(job) / 60)
            result = Outcome(job, Verdict.NOT_STARTED, detail=f'it needs about {minutes} min')
        if self.is_named and result.verdict in (Verdict.SKIPPED, Verdict.NOT_STARTED):
            return Outcome(job, Verdict.FAILED, result.seconds, f'it was requested but could not run: {result.detail}')
        return result

    def summarize(self) -> tuple[str, int]:
        """Returns the report and the exit code."""
        results = [self._result(job) for job in self.jobs]
        lines = [f'{one.job.name:20} {one.seconds / 60:5.1f} min  {one.verdict.value:11}  {one.detail}'.rstrip()
                 for one in results]
        counts = collections.Counter(result.verdict for result in results)
        lines.append('soak: ' + ', '.join(f'{counts[verdict]} {verdict.value}' for verdict in Verdict))
        is_complete = counts[Verdict.PASSED] == len(results)
        return '\n'.join(lines), EXIT_FAILED if counts[Verdict.FAILED] else 0 if is_complete else EXIT_INCOMPLETE
