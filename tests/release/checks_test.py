"""The release test's checks must find what they look for."""
import unittest

import history
import usage
from history import Transfer


def commit(timestamp, start_ts, **changes):
    return {'timestamp': str(timestamp), 'changes': [
        {'op': 'put', 'key': key, 'old_value': str(old), 'value': str(new), 'start_timestamp': str(start_ts)}
        for key, (old, new) in changes.items()]}


class Histories(unittest.TestCase):
    def setUp(self):
        self.events = [commit(2, 1, a=(5, 4), b=(5, 6)), commit(4, 3, a=(4, 2), b=(6, 8))]
        self.transfers = [Transfer(1, {'a': 5}, {'a': 4, 'b': 6}, 2), Transfer(3, {'a': 4}, {'a': 2, 'b': 8}, 4)]

    def violations(self):
        return '\n'.join(history.check({'a': 5, 'b': 5}, self.events, self.transfers, {'a': 2, 'b': 8}))

    def test_an_unacknowledged_transfer_may_commit_or_not(self):
        self.transfers[1].commit_ts = None
        self.transfers.append(Transfer(5, {'a': 2}, {'a': 1, 'b': 9}))
        self.assertEqual(self.violations(), '')

    def test_a_lost_commit_is_found(self):
        self.transfers.append(Transfer(5, {'a': 2}, {'a': 1, 'b': 9}, 6))
        self.assertIn('was delivered at None', self.violations())

    def test_a_stale_read_is_found(self):
        self.transfers[1].reads['a'] = 5
        self.assertIn('did not read its snapshot', self.violations())

    def test_half_a_transaction_is_found(self):
        self.events[1]['changes'].pop()
        self.assertIn('the total has changed', self.violations())

    def test_a_missing_event_is_found(self):
        del self.events[0]
        self.assertIn('has missed a change', self.violations())

    def test_a_commit_at_a_resolved_timestamp_is_found(self):
        self.events.insert(1, commit(4, None))
        self.assertIn('delivered 4 after 4', self.violations())


class Levels(unittest.TestCase):
    def test_a_sawtooth_has_leveled_off_but_a_leak_has_not(self):
        self.assertTrue(usage.has_leveled_off([100 + second % 50 for second in range(300)], slack=16))
        self.assertFalse(usage.has_leveled_off([100 + second for second in range(300)], slack=16))


if __name__ == '__main__':
    unittest.main()
