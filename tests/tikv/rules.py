"""The deliberate differences from TiKV's answers. docs/reference/tikv-differences.md explains them to users.

A rule's docstring has its title and its reason. The rule gets a Case, and returns:
* None if it does not apply;
* REWRITTEN if it has removed a difference of form from our answer, whose rest must still agree;
* SAME_STATE if it accepts our answer, and both stores are in the same state;
* a list of (method, request) to send instead of this request, in order to reach TiKV's state;
* DIVERGED if no request leads to TiKV's state.
"""
import copy
import re

from sequences import classify, parts

REWRITTEN, SAME_STATE, DIVERGED = object(), object(), object()
RULES = []

# Values of kvrpcpb's enums.
INSERT, PESSIMISTIC_LOCK, CHECK_NOT_EXISTS, SHARED_LOCK, SHARED_PESSIMISTIC_LOCK = 4, 5, 6, 7, 8
EXIST, NOT_EXIST = 1, 2
ROLLBACK_ACTIONS = (1, 2)
SKIP_PESSIMISTIC_CHECK, FORCE_LOCK, SELF_ROLLED_BACK = 0, 1, 3


class Case:
    """A request whose two answers differ, with the recorded steps before it."""

    def __init__(self, types, history, step, ours):
        self.types, self.history, self.step, self.ours = types, history, step, ours
        self.method, self.request, self.theirs = step

    @property
    def kinds(self):
        return classify(self.step, self.ours)

    def is_only(self, pattern):
        return all(re.search(pattern, kind) for kind in self.kinds)

    def earlier(self, method, start_ts):
        """Returns the transaction's earlier steps with this method that have succeeded on TiKV."""
        return [step for step in self.history if step.method == method and not parts(step.answer, 'KeyError')
                and start_ts in transactions_of(step.request)]

    def was_rolled_back(self, start_ts):
        return (self.earlier('KvBatchRollback', start_ts)
                or any(not step.request.commit_version for step in self.earlier('KvResolveLock', start_ts))
                or any(step.answer.action in ROLLBACK_ACTIONS for step in self.earlier('KvCheckTxnStatus', start_ts))
                or any(not step.answer.locks and not step.answer.commit_ts
                       for step in self.earlier('KvCheckSecondaryLocks', start_ts)))

    def commit_ts(self, start_ts):
        """Returns zero unless the transaction has committed."""
        resolves = [step.request for step in self.earlier('KvResolveLock', start_ts)]
        return max([0, *(step.request.commit_version for step in self.earlier('KvCommit', start_ts)),
                    *(request.commit_version for request in resolves),
                    *(info.status for request in resolves for info in request.txn_infos if info.txn == start_ts),
                    *(step.answer.one_pc_commit_ts for step in self.earlier('KvPrewrite', start_ts))])

    def newest_commit(self, key):
        return max((self.commit_ts(step.request.start_version) for step in self.history if step.method == 'KvPrewrite'
                    and any(mutation.key == key for mutation in step.request.mutations)), default=0)

    def after_our_refusal(self):
        return SAME_STATE if self.theirs.errors else DIVERGED

    def without_effect(self):
        """Returns the substitutes for a write that has failed on TiKV. It has raised max_ts if it is a read too."""
        request, version = self.request, 0
        if self.method == 'KvPessimisticLock':
            if request.return_values or request.check_existence or request.mutations[0].assertion == NOT_EXIST:
                version = request.for_update_ts
        elif any(mutation.op in (INSERT, CHECK_NOT_EXISTS) and mutation.key <= self.theirs.errors[0].conflict.key
                 for mutation in request.mutations):
            version = request.start_version
        return [('KvGet', self.types['KvGet'][0](key=b'k', version=version))]


def transactions_of(request):
    return [getattr(request, 'start_version', 0), getattr(request, 'lock_ts', 0),
            *(info.txn for info in getattr(request, 'txn_infos', []))]


def rule(function):
    function.title = function.__doc__.splitlines()[0]
    RULES.append(function)
    return function


def explain(case):
    """Returns the rules that the case needs and their effect, which is None if a difference remains."""
    used = []
    for candidate in RULES:
        if not case.kinds:
            break
        effect = candidate(case)
        if effect is not None:
            used.append(candidate)
        if effect not in (None, REWRITTEN):
            return used, effect
    return used, None if case.kinds else SAME_STATE


@rule
def errors_have_more_details(case):
    """Errors have more details.

    Programs that were written for Rutile may read them, and TiKV's clients ignore them.
    """
    before = copy.deepcopy(case.ours)
    for pair in parts(case.ours, 'KvPair'):
        if pair.key == pair.error.locked.key:
            pair.ClearField('key')
    for lock in parts(case.ours, 'LockInfo'):
        if lock.shared_lock_infos:
            lock.CopyFrom(type(lock)(key=lock.key, lock_type=lock.lock_type, shared_lock_infos=lock.shared_lock_infos))
    for theirs, ours in zip(*(parts(answer, 'AssertionFailed') for answer in (case.theirs, case.ours))):
        if theirs.assertion == EXIST and not theirs.existing_commit_ts:
            ours.existing_start_ts = ours.existing_commit_ts = 0
    return REWRITTEN if case.ours != before else None


@rule
def scans_list_holders(case):
    """A lock scan lists each holder of a shared lock.

    A client that does not know shared locks can then resolve them before GC.
    """
    if case.method != 'KvScanLock':
        return None
    holders = [holder for lock in case.theirs.locks for holder in lock.shared_lock_infos or [lock]]
    return SAME_STATE if holders == list(case.ours.locks) else None


@rule
def empty_raw_ranges(case):
    """An empty raw range is not an internal error.

    It has no pairs to scan. TiKV rejects its deletion with a region error, which clients retry until they time out.
    """
    if case.method == 'RawDeleteRange' and case.request.start_key == case.request.end_key:
        return SAME_STATE if case.theirs.HasField('region_error') and case.ours.error else None
    if case.method == 'RawBatchScan' and any(each.start_key == each.end_key for each in case.request.ranges):
        return SAME_STATE if case.is_only('success instead of abort') else None
    return None


@rule
def rollbacks_are_no_conflict(case):
    """Another transaction's rollback is not a conflict.

    It has changed nothing, so the client is spared a retry.
    """
    if case.is_only(' instead of rollback_conflict$'):
        return case.without_effect()
    if case.method != 'KvPessimisticLock' or not case.theirs.results or case.ours.errors:
        return None
    theirs, ours = case.theirs.results[0].locked_with_conflict_ts, case.ours.results[0].locked_with_conflict_ts
    if ours < theirs and case.was_rolled_back(theirs):
        forced = copy.deepcopy(case.request)
        forced.for_update_ts = theirs
        forced.return_values = forced.check_existence = forced.lock_only_if_exists = False
        forced.mutations[0].ClearField('assertion')
        return [*case.without_effect(), (case.method, forced)]
    return None


@rule
def outcomes_are_final(case):
    """A late request finds its transaction's outcome.

    A resolver need not wait for a TTL, a late prewrite leaves no lock, and a committed transaction does not fail.
    """
    if case.method == 'KvPrewrite' and not case.ours.errors and case.commit_ts(case.request.start_version):
        checked = [mutation.key for mutation in case.request.mutations if mutation.op == CHECK_NOT_EXISTS]
        return SAME_STATE if any(error.conflict.key in checked for error in case.theirs.errors) else None
    if case.is_only('^KvCheckTxnStatus: success instead of txn_not_found$|^KvCheckTxnStatus, .*action is missing$'):
        return SAME_STATE if not case.ours.ListFields() and case.was_rolled_back(case.request.lock_ts) else None
    if case.method in ('KvPrewrite', 'KvPessimisticLock') and case.ours.errors:
        error = case.ours.errors[0]
        if error.conflict.reason == SELF_ROLLED_BACK or error.abort.startswith('PessimisticLockRolledBack'):
            return case.after_our_refusal() if case.was_rolled_back(case.request.start_version) else None
    return None


@rule
def unlocked_keys_are_checked(case):
    """A pessimistic prewrite always checks its unlocked keys.

    TiKV does so only in a retry, and can otherwise write over a commit that the transaction has not seen.
    """
    if case.is_only('^KvPrewrite: abort instead of') and 'PessimisticLockNotFound' in case.ours.errors[0].abort:
        request = case.request
        unlocked = [mutation.key for mutation, action in zip(request.mutations, request.pessimistic_actions)
                    if action == SKIP_PESSIMISTIC_CHECK]
        if any(case.newest_commit(key) > request.for_update_ts for key in unlocked):
            return case.after_our_refusal()
    return None


@rule
def late_locks_conflict(case):
    """A late lock request conflicts with the commits that it has missed.

    It would otherwise lock a key of a finished transaction, or let a statement update a value that it has not read.
    """
    if not case.is_only('^KvPessimisticLock(: conflict instead of|, conflict: .* differs$)'):
        return None
    request, conflict = case.request, case.ours.errors[0].conflict
    if not request.for_update_ts < conflict.conflict_commit_ts <= case.newest_commit(conflict.key):
        return None
    if request.wake_up_mode == FORCE_LOCK:
        return case.after_our_refusal() if case.commit_ts(request.start_version) else None
    if any(mutation.key == conflict.key
           for step in case.earlier('KvPessimisticLock', request.start_version) for mutation in step.request.mutations):
        return SAME_STATE if len(request.mutations) == 1 else case.after_our_refusal()
    return None


@rule
def locks_keep_their_bounds(case):
    """Locking a key again never lowers its TTL or `min_commit_ts`.

    A reader may have passed the lock because of that timestamp.
    """
    before = copy.deepcopy(case.ours)
    for theirs, ours in zip(*(parts(answer, 'LockInfo') for answer in (case.theirs, case.ours))):
        if sum(mutation.key == ours.key for step in case.earlier('KvPessimisticLock', ours.lock_version)
               for mutation in step.request.mutations) > 1:
            ours.min_commit_ts = min(ours.min_commit_ts, theirs.min_commit_ts)
            ours.lock_ttl = min(ours.lock_ttl, theirs.lock_ttl)
    return REWRITTEN if case.ours != before else None


@rule
def memory_locks_are_resolved(case):
    """Resolving a whole region also removes in-memory locks.

    The next client is spared resolving them.
    """
    for lock in parts(case.theirs, 'LockInfo'):
        if lock.lock_type == PESSIMISTIC_LOCK and lock not in parts(case.ours, 'LockInfo') and any(
                not step.request.keys for step in case.earlier('KvResolveLock', lock.lock_version)):
            return case.without_effect() if case.method in ('KvPrewrite', 'KvPessimisticLock') else SAME_STATE
    return None


@rule
def shared_locks_block_less(case):
    """Shared locks block only what conflicts with them.

    TiKV's answers make client-go fail, or wait for its own transaction.
    """
    if case.is_only('^KvCheckTxnStatus: .* instead of primary_mismatch$'):
        return SAME_STATE if case.theirs.error.primary_mismatch.lock_info.lock_type == SHARED_LOCK else None
    if case.method != 'KvPessimisticLock' or not case.theirs.errors:
        return None
    request, lock = case.request, case.theirs.errors[0].locked
    if lock.lock_type == SHARED_LOCK and case.is_only('locked: results has more entries$'):
        return SAME_STATE
    if request.mutations[0].op == SHARED_PESSIMISTIC_LOCK:
        is_compatible = lock.lock_version == request.start_version or lock.lock_type == SHARED_LOCK
    else:
        is_compatible = any(holder.lock_version == request.start_version for holder in lock.shared_lock_infos)
    return case.without_effect() if is_compatible else None
