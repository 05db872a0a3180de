#!/usr/bin/env python3
"""Tests test_report.py on the output of a real ctest run."""
import pathlib
import subprocess
import sys
import tempfile
import unittest

REPORT = pathlib.Path(__file__).resolve().parent / 'test_report.py'
GTEST = ('[ RUN      ] A.Runs\n[       OK ] A.Runs (0 ms)\n'
         '[ RUN      ] A.NeedsData\na_test.cc:7: Skipped\nthe data is missing\n[  SKIPPED ] A.NeedsData (0 ms)\n'
         '[  SKIPPED ] 1 test, listed below:\n[  SKIPPED ] A.NeedsData\n')


class Summary(unittest.TestCase):
    def summarize(self, tests, allowed=None):
        """Runs ctest on {name: (output, exit code)}; None stands for a missing executable."""
        with tempfile.TemporaryDirectory() as scratch:
            root, lines = pathlib.Path(scratch), []
            for name, result in tests.items():
                if result:
                    (root / name).write_text(result[0])
                    lines.append(f'add_test({name} sh -c "cat {name} && exit {result[1]}")')
                else:
                    lines.append(f'add_test({name} {root}/missing)')
                lines.append(f'set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77)')
            (root / 'CTestTestfile.cmake').write_text('\n'.join(lines))
            subprocess.run(['ctest', '--output-junit', 'junit.xml'], cwd=root, capture_output=True)
            (root / 'allowed').write_text(allowed or '')
            flags = [] if allowed is None else ['--allowed-skips', root / 'allowed']
            return subprocess.run([sys.executable, REPORT, root / 'junit.xml', *flags], capture_output=True, text=True)

    def test_every_kind_of_skip_is_listed_with_its_reason(self):
        result = self.summarize({'unit': (GTEST, 0), 'script': ('SKIPPED: Page.test_it: no browser\n', 0),
                                 'whole': ('starting\nSKIPPED: needs root\n', 77)})
        self.assertEqual(result.stdout.splitlines(), [
            'Skipped tests:', '    script/Page.test_it: no browser', '    unit/A.NeedsData: the data is missing',
            '    whole: needs root', 'tests: 2 passed, 0 failed, 3 skipped'])
        self.assertEqual(result.returncode, 0)

    def test_an_unexpected_skip_fails_the_run(self):
        tests = {'unit': (GTEST, 0), 'whole': ('needs root\n', 77)}
        self.assertEqual(self.summarize(tests, '^whole: needs root\nNeedsData\n').returncode, 0)
        result = self.summarize(tests, '# NeedsData\n\n^whole: needs root\n')
        self.assertEqual(result.returncode, 1)
        self.assertIn('A.NeedsData: the data is missing  [UNEXPECTED]', result.stdout)
        self.assertIn('whole: needs root\n', result.stdout)

    def test_a_failure_or_a_missing_executable_fails_the_run(self):
        result = self.summarize({'good': ('', 0), 'bad': ('noise\nFAIL: 1 != 2\n', 1), 'absent': None})
        self.assertEqual(result.returncode, 1)
        self.assertIn('FAILED bad\n    FAIL: 1 != 2\n', result.stdout)
        self.assertIn('tests: 1 passed, 2 failed, 0 skipped', result.stdout)

    def test_a_failed_expectation_is_shown_once_with_its_values(self):
        output = 'a.cc:7: Failure\nValue of: x\n  Actual: false\n' * 9 + '[  FAILED  ] A.B\n'
        self.assertIn('FAILED unit\n    a.cc:7: Failure Value of: x Actual: false\n    [  FAILED  ] A.B\n',
                      self.summarize({'unit': (output, 1)}).stdout)

    def test_many_failures_and_skips_fit_on_a_screen(self):
        tests = {f'bad{i}': ('FAIL: it\n' * 50, 1) for i in range(20)}
        tests['page'] = (''.join(f'SKIPPED: case{i}: no browser\n' for i in range(30)), 0)
        summary = self.summarize(tests).stdout
        self.assertLessEqual(len(summary.splitlines()), 24)
        self.assertIn('page (30 skips): no browser', summary)
        for name in tests:
            self.assertIn(name, summary)

    def test_a_run_that_only_skips_does_not_pass(self):
        self.assertEqual(self.summarize({'whole': ('needs root\n', 77)}).returncode, 77)

    def test_a_run_without_tests_fails(self):
        self.assertEqual(self.summarize({}).returncode, 1)
        filtered = self.summarize({'unit': ('[==========] Running 0 tests from 0 test suites.\n', 0)})
        self.assertIn('tests: 0 passed, 1 failed', filtered.stdout)


if __name__ == '__main__':
    unittest.main()
