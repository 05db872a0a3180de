package feed

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/cdcpb"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/txnkv"

	"rutile/tests/clients/cluster"
)

// changes maps the names of keys to their new values. An empty value deletes the key.
type changes map[string]string

// A protocol is a way to commit a transaction.
type protocol struct {
	asyncCommit, onePhase bool
	source                uint64
	// If this is set, the transaction is pessimistic. It also locks the key of this name without
	// changing it, which yields no row.
	lockedKey string
}

var protocols = []protocol{
	{},
	{asyncCommit: true},
	{asyncCommit: true, onePhase: true},
	{lockedKey: "locked"},
	{lockedKey: "locked and absent", asyncCommit: true, onePhase: true},
}

func buffer(t testing.TB, txn *txnkv.KVTxn, writes changes) (err error) {
	for name, value := range writes {
		if value == "" {
			err = txn.Delete(key(t, name))
		} else {
			err = txn.Set(key(t, name), []byte(value))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rowsOf returns the rows that a transaction must yield, in key order and without old values.
func rowsOf(t testing.TB, writes changes, startTS, commitTS, source uint64) (rows []*row) {
	for _, name := range slices.Sorted(maps.Keys(writes)) {
		op := cdcpb.Event_Row_PUT
		if writes[name] == "" {
			op = cdcpb.Event_Row_DELETE
		}
		rows = append(rows, &row{OpType: op, Key: rowKey(key(t, name)), Value: []byte(writes[name]),
			StartTs: startTS, CommitTs: commitTS, TxnSource: source})
	}
	return rows
}

// commit runs one transaction, and returns the rows that it must yield.
func (p protocol) commit(t testing.TB, client *txnkv.Client, writes changes) ([]*row, error) {
	txn, err := client.Begin()
	if err != nil {
		return nil, err
	}
	defer txn.Rollback()
	txn.SetEnableAsyncCommit(p.asyncCommit)
	txn.SetEnable1PC(p.onePhase)
	txn.SetPessimistic(p.lockedKey != "")
	txn.SetTxnSource(p.source)
	if p.lockedKey != "" {
		keys := [][]byte{key(t, p.lockedKey)}
		for name := range writes {
			keys = append(keys, key(t, name))
		}
		forUpdateTS, err := client.CurrentTimestamp(oracle.GlobalTxnScope)
		if err == nil {
			err = txn.LockKeys(t.Context(), kv.NewLockCtx(forUpdateTS, 200, time.Now()), keys...)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := buffer(t, txn, writes); err != nil {
		return nil, err
	}
	if err := txn.Commit(t.Context()); err != nil {
		return nil, err
	}
	return rowsOf(t, writes, txn.StartTS(), cluster.CommittedAt(txn), p.source), nil
}

// write commits a transaction. It retries, because an earlier one may still hold its locks.
func (p protocol) write(t testing.TB, client *txnkv.Client, writes changes) (rows []*row) {
	t.Helper()
	cluster.Eventually(t, patience, func() (err error) {
		rows, err = p.commit(t, client, writes)
		return err
	})
	return rows
}

const loadKeys = 200

func numbered(n int) string { return fmt.Sprintf("%03d", n) }

// A load runs random transactions on overlapping keys, with one writer for each protocol. Conflicts
// and node restarts make some of them fail, or leave their outcome unknown.
type load struct {
	stop func()

	mu           sync.Mutex
	acknowledged []*row
	commits      []int // The number for each protocol.
}

func startLoad(t testing.TB, client *txnkv.Client) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	l := &load{stop: func() { cancel(); writers.Wait() }, commits: make([]int, len(protocols))}
	t.Cleanup(l.stop)
	for i, p := range protocols {
		p.source = uint64(i % 2)
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if rows, err := p.commit(t, client, randomChanges()); err == nil {
					l.mu.Lock()
					l.acknowledged = append(l.acknowledged, rows...)
					l.commits[i]++
					l.mu.Unlock()
				}
			}
		})
	}
	return l
}

func randomChanges() changes {
	writes := changes{}
	for range 1 + rand.IntN(4) {
		// Values are deleted, stored in the write record, or stored apart from it.
		repeats := []int{0, 1, 1, 17}[rand.IntN(4)]
		writes[numbered(rand.IntN(loadKeys))] = strings.Repeat(fmt.Sprintf("%016x", rand.Uint64()), repeats)
	}
	return writes
}

// awaitProgress waits until every writer has committed a few more transactions.
func (l *load) awaitProgress(t testing.TB) {
	t.Helper()
	counts := func() []int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return slices.Clone(l.commits)
	}
	before := counts()
	cluster.Eventually(t, patience, func() error {
		for i, count := range counts() {
			if count < before[i]+3 {
				return fmt.Errorf("the writer with %+v makes no progress", protocols[i])
			}
		}
		return nil
	})
}

// finish stops the writers, and checks that the replica has received all that they have committed.
func (l *load) finish(t testing.TB, r *replica) {
	t.Helper()
	l.stop()
	r.verify(now(t, r.from.client))
	r.from.mu.Lock()
	defer r.from.mu.Unlock()
	for _, want := range l.acknowledged {
		got := r.from.rows[rowID{string(want.Key), want.CommitTs}]
		if got == nil {
			t.Fatalf("the acknowledged row %s is missing", describe(want))
		}
		if !sameChange(got, want) {
			t.Fatalf("got the row %s, want %s", describe(got), describe(want))
		}
	}
	t.Logf("%d rows; commits by protocol: %v", len(r.from.rows), l.commits)
}
