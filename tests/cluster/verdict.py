"""Reports the result of a unittest run in the form that tools/test_report.py reads."""

SKIPPED = 77


def exit_code(result):
    """Prints one line for each skip and failure. Returns 0, 1 for a failure or no test, or 77 if all were skipped."""
    for test, reason in result.skipped:
        print(f'SKIPPED: {test.id().replace(" ", "")}: {reason}')
    for test, trace in result.failures + result.errors:
        print(f'FAIL: {test.id()}:', ' | '.join(line.strip() for line in trace.splitlines()[-6:] if line.strip(' ^')))
    if not result.wasSuccessful() or not (result.testsRun or result.skipped):
        return 1
    return SKIPPED if len(result.skipped) >= result.testsRun else 0
