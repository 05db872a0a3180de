package settings

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/tikv/client-go/v2/kv"
)

func expectCode(t *testing.T, err error, codes ...int) {
	t.Helper()
	if !slices.Contains(codes, mysqlCode(err)) {
		t.Errorf("got %v, want one of the codes %v", err, codes)
	}
}

// The deadlock detector does not see prewrites, and heartbeats keep both locks alive.
func TestDeferredChecksOfEachOthersLockedKeysDoNotWait(t *testing.T) {
	client := servers.TxnClient(t)
	for name, v := range map[string]variables{
		"2pc":         {},
		"two-regions": {},
		"async":       {asyncCommit: true},
		"defaults":    {asyncCommit: true, onePC: true, fairLocking: true},
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t, client)
			if name == "two-regions" {
				db.split(t, seats[1])
			}
			v.pessimistic, v.deferChecks = true, true
			pair := []*transaction{db.mustBegin(t, v), db.mustBegin(t, v)}
			for i, x := range pair {
				_, err := x.selectForUpdate(seats[i])
				must(t, err)
				must(t, x.insert(seats[1-i]))
			}
			var wg sync.WaitGroup
			for _, x := range pair {
				wg.Go(func() { expectCode(t, x.commit(), 0, writeConflict, retryable, lockLost) })
			}
			wg.Wait()
			must(t, db.mustBegin(t, variables{}).query(batchGet, seats...))
		})
	}
}

func TestADeferredCheckFailsTheCommit(t *testing.T) {
	db := open(t, servers.TxnClient(t))
	v := variables{pessimistic: true, deferChecks: true}
	earlier := db.mustBegin(t, v)
	db.fill(t, "row")
	later := db.mustBegin(t, v)
	must(t, earlier.insert("row"))
	must(t, later.insert("row"))
	expectCode(t, earlier.commit(), writeConflict)
	expectCode(t, later.commit(), duplicateEntry)
}

func TestACheckedReadIsRepeatedOnlyAfterACommit(t *testing.T) {
	db := open(t, servers.TxnClient(t))
	x := db.mustBegin(t, variables{pessimistic: true, readCommitted: true, readCheckTS: true})
	x.ctx = t.Context() // It outlasts many writers, each of which has its own deadline.
	for i, how := range readers {
		name := fmt.Sprint(i)
		for _, write := range []func(*transaction, string) error{
			(*transaction).insert, (*transaction).update,
			func(writer *transaction, name string) error { return writer.change(name, absent) },
		} {
			x.events = nil
			writer := db.mustBegin(t, variables{pessimistic: true})
			must(t, write(writer, name))
			must(t, x.query(how, name))
			must(t, writer.commit())
			must(t, x.query(how, name))
			want := []string{"checked read", "checked read repeated", "snapshot read"}
			if !slices.Equal(x.events, want) {
				t.Fatalf("reader %d: got %q, want %q", i, x.events, want)
			}
		}
	}
}

// The commit timestamp of the running writer is below that of an acknowledged commit.
func TestAnAutocommitGetMayMissARunningCommit(t *testing.T) {
	db := open(t, servers.TxnClient(t))
	db.fill(t, "a")
	writer := db.mustBegin(t, variables{})
	must(t, writer.buffer("a", "new"))
	writer.txn.SetCommitTSUpperBoundCheck(func(uint64) bool {
		db.fill(t, "b")
		expectCode(t, db.mustBegin(t, variables{}).autocommitGet("a"), 0)
		return true
	})
	must(t, writer.commit())
}

func TestOnlyRepeatableReadLocksAMissingRow(t *testing.T) {
	db := open(t, servers.TxnClient(t))
	for readCommitted, want := range map[bool]int{true: 0, false: lockNoWait} {
		name := fmt.Sprint(readCommitted)
		must(t, db.mustBegin(t, variables{pessimistic: true, readCommitted: readCommitted}).update(name))
		other := db.mustBegin(t, variables{pessimistic: true, lockWaitMs: kv.LockNoWait})
		expectCode(t, other.insert(name), want)
	}
}

func TestHundredsOfForeignKeyChecksShareAParent(t *testing.T) {
	if servers.HasKeyspaces() {
		t.Skip("the client does not remove the keyspace from the keys of shared locks")
	}
	db := open(t, servers.TxnClient(t))
	awaitClusterVersion(t, db.client)
	db.fill(t, parent)
	v := variables{pessimistic: true, sharedLocks: true, lockWaitMs: kv.LockNoWait}
	children := make([]*transaction, 300)
	var wg sync.WaitGroup
	for i := range children {
		children[i] = db.mustBegin(t, v)
		children[i].ctx = t.Context() // All their writes to the parent take turns, which can be slow.
		wg.Go(func() {
			expectCode(t, children[i].insert(fmt.Sprint("child/", i)), 0)
			expectCode(t, children[i].checkForeignKey(parent), 0)
		})
	}
	wg.Wait()
	expectCode(t, db.mustBegin(t, v).update(parent), lockNoWait)
	for _, child := range children {
		wg.Go(func() { expectCode(t, child.commit(), 0) })
	}
	wg.Wait()
	writer := db.mustBegin(t, variables{pessimistic: true})
	must(t, writer.update(parent))
	must(t, writer.commit())
}

// This is what tidb_external_ts and tidb_enable_external_ts_read do.
func TestAReadAtTheExternalTimestampMissesLaterCommits(t *testing.T) {
	db := open(t, servers.TxnClient(t))
	db.fill(t, "before")
	want := db.acknowledged()
	must(t, db.client.GetOracle().SetExternalTimestamp(t.Context(), want))
	db.fill(t, "after")
	ts, err := db.client.GetOracle().GetExternalTimestamp(t.Context())
	if err != nil || ts != want {
		t.Fatalf("got %d, %v, want %d", ts, err, want)
	}
	must(t, db.mustBegin(t, variables{}).staleQuery(ts, batchGet, "before", "after"))
}
