#!/usr/bin/env python3
"""Tests the scheduler of scripts/soak on a fake clock, and its verdicts on real commands."""
import contextlib
import io
import math
import pathlib
import random
import runpy
import subprocess
import tempfile
import unittest

from soak_schedule import History, Job, Outcome, Soak, Verdict

SCRIPT = runpy.run_path(str(pathlib.Path(__file__).resolve().parent.parent / 'scripts/soak'))
A, B, C = (Job(name, 10, 'finite') for name in 'abc')
SEEDS, FUZZ = (Job(name, 5, '{seconds}') for name in ('seeds', 'fuzz'))


class Scheduler(unittest.TestCase):
    def setUp(self):
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), 'history')
        self.now, self.verdicts, self.minutes = 1e9, {}, {}

    def execute(self, job, seconds, limit):
        self.started.append(job)
        verdict = self.verdicts.get(job, Verdict.PASSED)
        if verdict is KeyboardInterrupt:
            raise KeyboardInterrupt
        took = seconds if job.repeats else self.minutes.get(job, job.minutes) * 60
        self.assertGreaterEqual(took, 60)
        self.now += min(took, limit)
        return Outcome(job, verdict if took <= limit else Verdict.UNFINISHED, min(took, limit))

    def soak(self, jobs, minutes, is_named=False):
        """Returns the last line of the report and the exit code."""
        self.started = []
        soak = Soak(jobs, is_named, History(self.path), self.execute, lambda: self.now)
        with contextlib.suppress(KeyboardInterrupt):
            soak.run(minutes * 60)
        report, code = soak.summarize()
        return report.splitlines()[-1], code

    def test_the_jobs_that_have_waited_longest_start_first(self):
        for expected in ([A, B], [C, A], [B, C]):
            self.assertEqual(self.soak([A, B, C], 25)[1], 3)
            self.assertEqual(self.started, expected)

    def test_default_runs_reach_every_real_job(self):
        waiting = set(SCRIPT['JOBS'])
        for _ in range(math.ceil(sum(job.minutes for job in waiting) / 60) + 2):
            self.soak(SCRIPT['JOBS'], 60)
            waiting -= set(self.started)
        self.assertEqual(waiting, set())

    def test_repeating_jobs_share_the_remaining_time_and_count_once(self):
        self.assertEqual(self.soak([SEEDS, FUZZ, A], 27),
                         ('soak: 3 passed, 0 failed, 0 skipped, 0 unfinished, 0 not started', 0))
        self.assertEqual((self.started, self.now), ([A, SEEDS, FUZZ, SEEDS, FUZZ], 1e9 + 27 * 60))

    def test_each_verdict_is_counted_separately(self):
        slow = Job('slow', 1, 'finite')
        self.verdicts, self.minutes = {B: Verdict.FAILED, C: Verdict.SKIPPED}, {slow: 99}
        self.assertEqual(self.soak([A, B, C, slow, SEEDS], 40),
                         ('soak: 1 passed, 1 failed, 1 skipped, 1 unfinished, 1 not started', 1))

    def test_a_skip_is_no_success_and_fails_a_named_job(self):
        self.verdicts = {A: Verdict.SKIPPED}
        self.assertEqual(self.soak([A], 30)[1], 3)
        self.assertEqual(self.soak([A], 30, is_named=True)[1], 1)
        self.assertEqual(History(self.path).completed_at(A), 0)

    def test_a_failure_is_remembered_until_the_job_passes(self):
        for verdict, has_failed in ((Verdict.FAILED, True), (Verdict.SKIPPED, True), (Verdict.PASSED, False)):
            self.verdicts = {A: verdict}
            self.soak([A], 30)
            self.assertEqual(History(self.path).has_failed(A), has_failed)

    def test_a_named_job_fails_if_no_time_is_left_for_it(self):
        self.assertEqual(self.soak([A, B], 10, is_named=True),
                         ('soak: 1 passed, 1 failed, 0 skipped, 0 unfinished, 0 not started', 1))

    def test_named_repeating_jobs_divide_a_short_run(self):
        self.assertEqual(self.soak([SEEDS, FUZZ], 4, is_named=True)[1], 0)

    def test_a_job_that_is_too_long_does_not_use_up_every_run(self):
        self.minutes = {A: 40}
        for minutes, expected in ((30, [A]), (30, [B]), (60, [A, B])):
            self.soak([A, B], minutes)
            self.assertEqual(self.started, expected)

    def test_a_failed_job_is_not_repeated(self):
        self.verdicts = {SEEDS: Verdict.FAILED}
        self.assertEqual(self.soak([SEEDS], 30)[1], 1)
        self.assertEqual(self.started, [SEEDS])

    def test_an_interrupted_job_is_unfinished(self):
        self.verdicts = {B: KeyboardInterrupt}
        self.assertEqual(self.soak([A, B, C], 60),
                         ('soak: 1 passed, 0 failed, 0 skipped, 1 unfinished, 1 not started', 3))

    def test_without_a_limit_each_job_runs_once(self):
        self.path.write_text('{"a": {"comple')
        self.assertEqual(self.soak([SEEDS, A], math.inf)[1], 0)
        self.assertEqual(self.started, [A, SEEDS])


class Commands(unittest.TestCase):
    def execute(self, command, limit=math.inf):
        with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(io.StringIO()):
            return SCRIPT['execute'](random.Random(1), pathlib.Path(logs), Job('job', 1, command), 60, limit)

    def test_the_exit_code_decides_the_verdict(self):
        self.assertIs(self.execute('test {seconds} = 60').verdict, Verdict.PASSED)
        self.assertIs(self.execute('no-such-program').verdict, Verdict.FAILED)
        skipped = self.execute('echo starting; echo needs root; exit 77')
        self.assertEqual(skipped.verdict, Verdict.SKIPPED)
        self.assertRegex(skipped.detail, r'^needs root  # /.+/job\.log$')

    def test_a_stopped_job_leaves_no_background_process(self):
        with tempfile.TemporaryDirectory() as scratch:
            log = pathlib.Path(scratch) / 'log'
            self.assertIsNone(SCRIPT['run_command'](f'flock {log} sleep 20 & wait', log, 0.5))
            self.assertEqual(subprocess.call(['flock', '--timeout', '10', log, 'true']), 0)

    def test_a_command_that_is_stopped_does_not_pass(self):
        self.assertIs(self.execute('trap "exit 0" TERM; sleep 600 & wait', 0.1).verdict, Verdict.UNFINISHED)


if __name__ == '__main__':
    unittest.main()
