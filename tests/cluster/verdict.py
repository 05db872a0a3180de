"""Reports the result of a unittest run in the form that tools/test_report.py reads."""
import re

SKIPPED = 77
MAX_COLUMNS = 300


def cause(trace):
    """Condenses a traceback to one line: the innermost position in a test file, and the exception."""
    trace = trace.rpartition('Traceback (most recent call last):\n')[2]
    places = re.findall(r'File ".*/(test_\w+\.py)", line (\d+)', trace)
    exception = re.search(r'^\S.*', trace, re.M | re.S)
    place = ':'.join(places[-1]) + ': ' if places else ''
    return (place + ' '.join((exception[0] if exception else trace).split()))[:MAX_COLUMNS]


def exit_code(result):
    """Prints one line for each skip and failure. Returns 0, 1 for a failure or no test, or 77 if all were skipped."""
    for test, reason in result.skipped:
        print(f'SKIPPED: {test.id().replace(" ", "")}: {reason}')
    for test, trace in result.failures + result.errors:
        print(f'FAIL: {cause(trace)} ({test.id()})')
    if not result.wasSuccessful() or not (result.testsRun or result.skipped):
        return 1
    return SKIPPED if len(result.skipped) >= result.testsRun else 0
