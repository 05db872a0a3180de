"""Each limit that can refuse a request is compared with TiKV and PD, and each lower one has a reason."""
import pathlib
import unittest

PAGE = pathlib.Path(__file__).resolve().parents[1] / 'docs/reference/limits.md'
NOT_LOWER = {'not lower'}


def rows_of(text):
    """Returns the cells of all table rows, without the headers."""
    lines = text.splitlines()
    return [[cell.strip() for cell in line.strip('|').split(' | ')]
            for line, following in zip(lines, [*lines[1:], ''])
            if line.startswith('| ') and not following.startswith('|-')]


class Limits(unittest.TestCase):
    def setUp(self):
        limits, reasons = PAGE.read_text(encoding='utf-8').split('\n## Why some limits are lower\n')
        compared, _ = limits.split('\n## Internal limits\n')
        self.limits = rows_of(compared)
        self.kinds = {kind for kind, _, reason in rows_of(reasons) if reason}

    def test_each_limit_is_not_lower_or_has_a_reason(self):
        self.assertEqual([row[0] for row in self.limits if len(row) != 4 or row[3] not in NOT_LOWER | self.kinds], [])

    def test_each_reason_is_used(self):
        self.assertEqual(self.kinds - {row[-1] for row in self.limits}, set())

    def test_backpressure_is_no_excuse_for_an_error(self):
        self.assertEqual([row[0] for row in self.limits if row[-1] == 'backpressure' and 'Error' in row[2]], [])


if __name__ == '__main__':
    unittest.main()
