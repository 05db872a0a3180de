"""Support for tests that also run binaries that were built with a sanitizer."""
from __future__ import annotations

import os
import pathlib
from unittest import mock

from harness import ClusterTest


def fail_on_reports(test: ClusterTest) -> None:
    """Makes a report from any process that `test` starts from now on fail it."""
    def check() -> None:
        if reports := sorted(pathlib.Path(test.scratch).glob('sanitizer.*')):
            test.fail('\n'.join(report.read_text(errors='replace')[:20000] for report in reports[:3]))

    # Some helpers retry a command or discard its stderr, so the sanitizers write their reports to files.
    options = {name: f'{os.environ.get(name, "")}:log_path={test.scratch}/sanitizer'
               for name in ('ASAN_OPTIONS', 'TSAN_OPTIONS', 'UBSAN_OPTIONS')}
    test.enterContext(mock.patch.dict(os.environ, options))
    test.addCleanup(check)
