"""Each limit in the manual is compared with TiKV and PD, and each lower one has a reason on the page of differences."""
import pathlib
import unittest

DOCS = pathlib.Path(__file__).resolve().parents[1] / 'docs'
NOT_LOWER = {'not lower', 'internal'}


def rows_of(text):
    """Returns the cells of all table rows, without the headers."""
    lines = text.splitlines()
    return [[cell.strip() for cell in line.strip('|').split(' | ')]
            for line, following in zip(lines, [*lines[1:], ''])
            if line.startswith('| ') and not following.startswith('|-')]


class Limits(unittest.TestCase):
    def setUp(self):
        self.limits = rows_of((DOCS / 'reference/limits.md').read_text(encoding='utf-8'))
        section = (DOCS / 'reference/tikv-differences.md').read_text(encoding='utf-8').split('\n## Limits\n')[1].split('\n## ')[0]
        self.kinds = {kind for kind, _, _, reason in rows_of(section) if reason}

    def test_each_limit_is_not_lower_or_has_a_reason(self):
        self.assertEqual([row[0] for row in self.limits if len(row) != 4 or row[3] not in NOT_LOWER | self.kinds], [])

    def test_each_reason_is_used(self):
        self.assertEqual(self.kinds - {row[-1] for row in self.limits}, set())

    def test_backpressure_is_no_excuse_for_an_error(self):
        self.assertEqual([row[0] for row in self.limits if row[-1] == 'backpressure' and 'Error' in row[2]], [])


if __name__ == '__main__':
    unittest.main()
