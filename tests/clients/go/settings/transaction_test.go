package settings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv"

	"rutile/tests/clients/cluster"
)

// variables are the system variables of a session.
type variables struct {
	pessimistic   bool                   // tidb_txn_mode
	pipelined     bool                   // tidb_dml_type = bulk
	asyncCommit   bool                   // tidb_enable_async_commit
	onePC         bool                   // tidb_enable_1pc
	causal        bool                   // tidb_guarantee_linearizability = off
	fairLocking   bool                   // tidb_pessimistic_txn_fair_locking
	checkInPlace  bool                   // tidb_constraint_check_in_place
	deferChecks   bool                   // tidb_constraint_check_in_place_pessimistic = off
	sharedLocks   bool                   // tidb_foreign_key_check_in_shared_lock
	readCommitted bool                   // transaction_isolation, in pessimistic transactions
	readCheckTS   bool                   // tidb_rc_read_check_ts
	writeCheckTS  bool                   // tidb_rc_write_check_ts
	lockWaitMs    int64                  // innodb_lock_wait_timeout; 0 stands for no limit.
	assertions    kvrpcpb.AssertionLevel // tidb_txn_assertion_level
	replicaRead   kv.ReplicaReadType     // tidb_replica_read
	busyThreshold time.Duration          // tidb_load_based_replica_read_threshold
	readTimeout   time.Duration          // tikv_client_read_timeout
	priority      txnkv.Priority         // tidb_force_priority
	source        uint64                 // tidb_cdc_write_source
}

// transaction runs statements with the options, key flags and retries that TiDB uses, and records
// their results in the database's history. Each row has an entry in a non-unique index, which is
// written without a pessimistic lock. A transaction may lock or write each row only once, and its
// reads do not see its own writes. It is not thread-safe.
type transaction struct {
	variables
	db  *database
	txn *txnkv.KVTxn
	ctx context.Context // It expires after longWait.
	// latestTS is the last timestamp that the transaction has fetched, and its for_update_ts.
	latestTS uint64
	// protected has the values that nobody else may change before this transaction commits.
	protected map[string]string
	writes    map[string]string
	// events names the paths that were taken, so that a test can check what it has covered.
	events []string
}

func (db *database) begin(t *testing.T, v variables) (*transaction, error) {
	var options []tikv.TxnOption
	if v.pipelined {
		options = append(options, cluster.Pipelined())
	}
	acknowledged := db.acknowledged()
	txn, err := db.client.Begin(options...)
	if err != nil {
		return nil, err
	}
	if txn.StartTS() < acknowledged {
		return nil, fmt.Errorf("start at %d after a commit at %d", txn.StartTS(), acknowledged)
	}
	x := &transaction{variables: v, db: db, txn: txn, latestTS: txn.StartTS(),
		protected: map[string]string{}, writes: map[string]string{}}
	// The context must outlive the transaction, because the client releases locks in the background.
	ctx, cancel := context.WithTimeout(t.Context(), longWait)
	t.Cleanup(cancel)
	x.ctx = ctx
	if v.pessimistic {
		txn.SetPessimistic(true)
	}
	txn.SetEnableAsyncCommit(v.asyncCommit)
	txn.SetEnable1PC(v.onePC)
	txn.SetCausalConsistency(v.causal)
	txn.SetAssertionLevel(v.assertions)
	txn.SetPriority(v.priority)
	txn.SetTxnSource(v.source)
	txn.SetCommitCallback(x.noteCommitMode)
	return x, nil
}

func (x *transaction) String() string {
	return fmt.Sprintf("transaction %d %+v", x.txn.StartTS(), x.variables)
}

func (x *transaction) note(event string) { x.events = append(x.events, event) }

func (x *transaction) noteCommitMode(info string, err error) {
	var parsed struct {
		Mode string `json:"txn_commit_mode"`
	}
	if err == nil && json.Unmarshal([]byte(info), &parsed) == nil {
		x.note(parsed.Mode)
	}
}

func (x *transaction) refresh() (err error) {
	x.latestTS, err = x.db.now()
	return err
}

// statement runs a statement that locks or writes. A pessimistic one first tries the timestamp that
// it has, and is repeated with a new one after a write conflict.
func (x *transaction) statement(body func() error) error {
	if !x.pessimistic {
		return body()
	}
	if x.fairLocking {
		x.txn.StartAggressiveLocking()
	}
	for fresh := x.readCommitted && !x.writeCheckTS; ; fresh = true {
		var err error
		if fresh {
			err = x.refresh()
		}
		if err == nil {
			err = body()
		}
		var cycle *tikverr.ErrDeadlock
		conflict := tikverr.IsErrWriteConflict(err)
		switch {
		case !x.txn.IsInAggressiveLockingMode():
		case err == nil:
			x.txn.DoneAggressiveLocking(x.ctx)
		case conflict:
			x.txn.RetryAggressiveLocking(x.ctx)
		default:
			x.txn.CancelAggressiveLocking(x.ctx)
		}
		if !conflict && !(errors.As(err, &cycle) && cycle.IsRetryable) {
			return err
		}
	}
}

func (x *transaction) lockOptions() *kv.LockCtx {
	wait := x.lockWaitMs
	if wait == 0 {
		wait = kv.LockAlwaysWait
	}
	options := kv.NewLockCtx(x.latestTS, wait, time.Now())
	if x.assertions != kvrpcpb.AssertionLevel_Off {
		options.InitCheckExistence(1)
	}
	return options
}

// lock reports a fair lock on a key with a newer version as a write conflict, but keeps the lock.
func (x *transaction) lock(options *kv.LockCtx, names ...string) error {
	err := x.txn.LockKeys(x.ctx, options, x.db.keys(names)...)
	if err == nil && options.MaxLockedWithConflictTS != 0 {
		x.note("locked with conflict")
		return &tikverr.ErrWriteConflict{WriteConflict: &kvrpcpb.WriteConflict{}}
	}
	return err
}

// selectForUpdate locks a row and returns its value. READ COMMITTED does not lock a missing row.
func (x *transaction) selectForUpdate(name string) (value string, err error) {
	if !x.pessimistic {
		err = x.readAndLock(false, name)
		return x.protected[name], err
	}
	acknowledged := x.db.acknowledgedOn(name)
	err = x.statement(func() error {
		options := x.lockOptions()
		options.InitReturnValues(1)
		options.LockOnlyIfExists = x.readCommitted
		err := x.lock(options, name)
		value = string(options.Values[string(x.db.key(name))].Value)
		return err
	})
	if err != nil {
		return absent, err
	}
	if value == absent && x.readCommitted {
		x.note("missing row not locked")
		x.observe("lock", map[string]string{name: absent}, acknowledged, max(acknowledged, x.latestTS))
	} else {
		x.protected[name] = value
	}
	return value, nil
}

// readAndLock reads rows and then locks them, as scans for update and foreign key checks do.
func (x *transaction) readAndLock(shared bool, names ...string) error {
	return x.statement(func() error {
		values, err := batchGet(x, x.snapshot(x.latestTS), names)
		if err != nil {
			return err
		}
		x.observe("read for update", values, x.latestTS, x.latestTS)
		for name, value := range values {
			x.protected[name] = value
		}
		if x.pipelined {
			return nil
		}
		options := x.lockOptions()
		options.InShareMode = shared
		return x.lock(options, names...)
	})
}

// checkForeignKey keeps a parent row from changing. The transaction must already hold a lock.
func (x *transaction) checkForeignKey(parent string) error {
	if x.sharedLocks {
		x.note("shared lock")
	}
	return x.readAndLock(x.sharedLocks, parent)
}

func (x *transaction) buffer(name, value string, flags ...kv.FlagsOp) error {
	x.writes[name] = value
	if value == absent {
		return x.txn.GetMemBuffer().DeleteWithFlags(x.db.key(name), flags...)
	}
	return x.txn.GetMemBuffer().SetWithFlags(x.db.key(name), []byte(value), flags...)
}

// newValue is unique to the transaction. Some values are too long to be stored in a write record.
func (x *transaction) newValue() string {
	return fmt.Sprint(x.txn.StartTS()) + strings.Repeat(" ", 150*int(x.txn.StartTS()%3))
}

func indexEntry(name, value string) string {
	return "index/" + name + "/" + strings.TrimSpace(value)
}

// write changes a protected row and its index entry.
func (x *transaction) write(name, value string, flags ...kv.FlagsOp) error {
	err := x.buffer(name, value, flags...)
	if old := x.protected[name]; old != absent {
		err = errors.Join(err, x.buffer(indexEntry(name, old), absent, kv.SetAssertExist))
	}
	if value != absent {
		err = errors.Join(err, x.buffer(indexEntry(name, value), "0", kv.SetAssertNotExist))
	}
	if err != nil || !x.pipelined {
		return err
	}
	if _, err := x.txn.GetMemBuffer().Flush(true); err != nil {
		return err
	}
	return x.txn.GetMemBuffer().FlushWait()
}

// change updates or deletes a row if it exists.
func (x *transaction) change(name, value string) error {
	if old, err := x.selectForUpdate(name); err != nil || old == absent {
		return err
	}
	return x.write(name, value, kv.SetAssertExist)
}

func (x *transaction) update(name string) error { return x.change(name, x.newValue()) }

// updateAll updates existing rows in one statement.
func (x *transaction) updateAll(names ...string) error {
	err := x.readAndLock(false, names...)
	for _, name := range names {
		if err == nil {
			err = x.write(name, x.newValue(), kv.SetAssertExist)
		}
	}
	return err
}

// insert checks for a duplicate by a read, by a lock or in the prewrite.
func (x *transaction) insert(name string) error {
	x.protected[name] = absent
	write := func(flags ...kv.FlagsOp) error { return x.write(name, x.newValue(), flags...) }
	switch {
	case x.pessimistic && x.deferChecks:
		x.note("deferred check")
		return write(kv.SetPresumeKeyNotExists, kv.SetAssertNotExist, kv.SetNeedConstraintCheckInPrewrite)
	case x.pessimistic:
		return x.statement(func() error {
			if err := write(kv.SetPresumeKeyNotExists, kv.SetAssertNotExist); err != nil {
				return err
			}
			return x.lock(x.lockOptions(), name)
		})
	case x.checkInPlace:
		values, err := pointGets(x, x.snapshot(x.latestTS), []string{name})
		if err != nil {
			return err
		}
		if values[name] != absent {
			return &tikverr.ErrKeyExist{AlreadyExist: &kvrpcpb.AlreadyExist{Key: x.db.key(name)}}
		}
		return write(kv.SetAssertNotExist)
	default:
		return write(kv.SetPresumeKeyNotExists, kv.SetAssertUnknown)
	}
}

func (x *transaction) commit() error {
	acknowledged := x.db.acknowledged()
	if err := x.txn.Commit(x.ctx); err != nil || len(x.writes) == 0 {
		return err
	}
	commitTS := cluster.CommittedAt(x.txn)
	x.db.recordCommit(commitTS, x.writes)
	x.observe("commit", x.protected, commitTS-1, commitTS-1)
	if commitTS <= x.txn.StartTS() || commitTS < acknowledged && !x.causal {
		return fmt.Errorf("commit at %d after one at %d", commitTS, acknowledged)
	}
	return nil
}

// close rolls the transaction back unless it has ended.
func (x *transaction) close() {
	if x.txn.Valid() {
		x.txn.Rollback()
	}
}

// The MySQL error codes that conflicts can cause.
const (
	duplicateEntry  = 1062
	lockLost        = 1105 // TiDB has no code of its own for this.
	lockWaitTimeout = 1205
	deadlock        = 1213
	lockNoWait      = 3572
	retryable       = 8022
	writeConflict   = 9007
	otherError      = -1
)

// mysqlCode returns the code under which TiDB reports an error of client-go, or 0 for nil.
func mysqlCode(err error) int {
	switch {
	case err == nil:
		return 0
	case tikverr.IsErrKeyExist(err):
		return duplicateEntry
	case tikverr.IsErrWriteConflict(err):
		return writeConflict
	case errors.Is(err, tikverr.ErrLockWaitTimeout):
		return lockWaitTimeout
	case errors.Is(err, tikverr.ErrLockAcquireFailAndNoWaitSet):
		return lockNoWait
	case errors.As(err, new(*tikverr.ErrDeadlock)):
		return deadlock
	case errors.As(err, new(*tikverr.ErrRetryable)):
		return retryable
	case strings.Contains(err.Error(), "PessimisticLockNotFound"):
		return lockLost
	default:
		return otherError
	}
}
