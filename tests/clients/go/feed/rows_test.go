package feed

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv/transaction"

	"rutile/tests/clients/cluster"
)

// subscribeNow returns a subscription whose scans have finished, so later rows come from apply.
func (c *consumer) subscribeNow(filterLoop bool) *subscription {
	c.t.Helper()
	s := c.subscribe(now(c.t, c.client), filterLoop)
	s.awaitResolved(s.checkpoint + 1)
	return s
}

func TestEveryProtocolYieldsTheSameRowsLiveAndInTheScan(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	split(t, c.client, "m")
	protocol{}.write(t, c.client, changes{"a": "before the checkpoint", "locked": "never changes"})
	live := c.subscribeNow(false)

	var want []*row
	for i, p := range protocols {
		short, long := fmt.Sprint("value ", i), strings.Repeat(fmt.Sprint(i), 300)
		for _, writes := range []changes{
			{"a": short, "b": long},           // This is one region, so it can commit in one phase.
			{"a": long, "b": "", "z": short},  // This spans two regions.
			{"b": short, "never written": ""}, // This inserts after a deletion.
		} {
			want = append(want, p.write(t, c.client, writes)...)
		}
	}
	for _, fill := range []string{"x", "y", ""} { // These rows are far larger than the stream's window.
		want = append(want, protocol{}.write(t, c.client, changes{"large": strings.Repeat(fill, 2<<20)})...)
	}
	end := now(t, c.client)

	for name, s := range map[string]*subscription{"live": live, "scan": c.subscribe(live.checkpoint, false)} {
		newReplica(s).verify(end)
		expectRows(t, name, s.committed(0, end), want)
	}
}

func TestTxnSourceFiltersRows(t *testing.T) {
	t.Parallel()
	const ticdc, lossyDDL, physicalImport = 3, 1 << 8, 1 << 16
	c := newConsumer(t)
	all, noLoops := c.subscribeNow(false), c.subscribeNow(true)

	var wantAll, wantNoLoops []*row
	for i, p := range protocols {
		for _, p.source = range []uint64{0, ticdc, lossyDDL, physicalImport} {
			rows := p.write(t, c.client, changes{"a": fmt.Sprint(i, p.source), "b": ""})
			if p.source == 0 {
				wantNoLoops = append(wantNoLoops, rows...)
			}
			if p.source <= ticdc {
				wantAll = append(wantAll, rows...)
			}
		}
	}
	end := now(t, c.client)

	for name, s := range map[string]*subscription{
		"live": all, "live with filter_loop": noLoops,
		"scan": c.subscribe(all.checkpoint, false), "scan with filter_loop": c.subscribe(all.checkpoint, true),
	} {
		want := wantAll
		if s.filterLoop {
			want = wantNoLoops
		}
		s.awaitResolved(end)
		expectRows(t, name, s.committed(0, end), want)
	}
}

// abandon prewrites a transaction whose client then disappears. Its primary key is the lowest.
func abandon(t *testing.T, c *consumer, writes changes) transaction.CommitterProbe {
	t.Helper()
	txn, err := tikv.StoreProbe{KVStore: c.client.KVStore}.Begin()
	must(t, err)
	must(t, buffer(t, txn.KVTxn, writes))
	committer, err := txn.NewCommitter(0)
	must(t, err)
	committer.SetLockTTL(uint64(time.Second.Milliseconds()))
	committer.SetPrimaryKey(committer.GetMutations().GetKeys()[0])
	must(t, committer.PrewriteAllMutations(t.Context()))
	return committer
}

func TestConsumerResolvesAbandonedLocks(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	split(t, c.client, "m")
	checkpoint := now(t, c.client)

	// The first transaction has committed its primary key only, and the second one nothing.
	writes := changes{"a": "committed", "y": strings.Repeat("committed", 100)}
	committed := abandon(t, c, writes)
	committed.SetCommitTS(now(t, c.client))
	must(t, committed.CommitMutations(t.Context()))
	abandon(t, c, changes{"b": "rolled back", "z": "rolled back"})

	s := c.subscribe(checkpoint, false)
	end := now(t, c.client)
	s.awaitResolved(end) // Nobody has read the keys yet, so only the consumer can have resolved the locks.
	expectRows(t, "rows", s.committed(0, end), rowsOf(t, writes, committed.GetStartTS(), committed.GetCommitTS(), 0))
	newReplica(s).verify(end)
}

func TestDeregisterEndsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	split(t, c.client, "m")
	closed, open := c.subscribeNow(false), c.subscribeNow(false)
	closed.close()
	// Events that were already queued may still arrive, until a whole round has passed without them.
	cluster.Eventually(t, patience, func() error {
		for range 2 { // The first wait can end in the middle of a round.
			open.awaitResolved(now(t, c.client))
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if events := closed.eventsAfterClose; events > 0 {
			closed.eventsAfterClose = 0
			return fmt.Errorf("%d more events came after the deregistration", events)
		}
		return nil
	})

	want := protocol{}.write(t, c.client, changes{"a": "1", "z": "1"})
	expectRows(t, "rows", open.committed(0, open.awaitResolved(now(t, c.client))), want)
	c.mu.Lock()
	defer c.mu.Unlock()
	if closed.eventsAfterClose > 0 {
		t.Errorf("%d events came after the deregistration", closed.eventsAfterClose)
	}
}
