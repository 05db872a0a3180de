package feed

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pingcap/kvproto/pkg/cdcpb"

	"rutile/tests/clients/cluster"
)

// A replica is a copy of the test's keys that is kept current from a subscription.
type replica struct {
	from   *subscription
	ts     uint64            // The copy has all commits up to this timestamp.
	values map[string][]byte // The keys are those of rows.
}

// newReplica starts from a snapshot at the subscription's checkpoint.
func newReplica(from *subscription) *replica {
	return &replica{from: from, ts: from.checkpoint, values: from.snapshot(from.checkpoint)}
}

// verify waits until `ts` is resolved, and applies the rows up to the resolved timestamp. Each old
// value must be what the copy had, and the result must equal a snapshot read at that timestamp.
func (r *replica) verify(ts uint64) {
	t := r.from.t
	t.Helper()
	resolved := r.from.awaitResolved(ts)
	for _, change := range r.from.committed(r.ts, resolved) {
		key := string(change.Key)
		if !bytes.Equal(change.OldValue, r.values[key]) {
			t.Fatalf("the old value of %s should be %s", describe(change), brief(r.values[key]))
		}
		r.values[key] = change.Value
		if change.OpType == cdcpb.Event_Row_DELETE {
			delete(r.values, key)
		}
	}
	r.ts = resolved
	want := r.from.snapshot(resolved)
	for _, keys := range []map[string][]byte{want, r.values} {
		for key := range keys {
			if !bytes.Equal(r.values[key], want[key]) || len(want[key]) == 0 {
				t.Fatalf("at %d, the copy has %s for %q, and a snapshot has %s",
					resolved, brief(r.values[key]), key, brief(want[key]))
			}
		}
	}
}

// snapshot reads the test's keys at `ts`.
func (c *consumer) snapshot(ts uint64) (values map[string][]byte) {
	c.t.Helper()
	cluster.Eventually(c.t, patience, func() error {
		values = map[string][]byte{}
		it, err := c.client.GetSnapshot(ts).Iter(bounds(c.t))
		for ; err == nil && it.Valid(); err = it.Next() {
			values[string(rowKey(it.Key()))] = it.Value()
		}
		return err
	})
	return values
}

// sameChange compares two rows without their old values.
func sameChange(a, b *row) bool {
	return bytes.Equal(a.Key, b.Key) && a.OpType == b.OpType && bytes.Equal(a.Value, b.Value) &&
		a.StartTs == b.StartTs && a.CommitTs == b.CommitTs && a.TxnSource == b.TxnSource
}

func sameRow(a, b *row) bool { return sameChange(a, b) && bytes.Equal(a.OldValue, b.OldValue) }

// expectRows checks that the rows are exactly these changes, in order.
func expectRows(t testing.TB, what string, got, want []*row) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if !sameChange(got[i], want[i]) {
			t.Fatalf("%s: row %d is %s, want %s", what, i, describe(got[i]), describe(want[i]))
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%s: got %d rows, want %d", what, len(got), len(want))
	}
}

func describe(r *row) string {
	return fmt.Sprintf("{%v %q, start %d, commit %d, source %#x, value %s, old value %s}",
		r.OpType, r.Key, r.StartTs, r.CommitTs, r.TxnSource, brief(r.Value), brief(r.OldValue))
}

func brief(value []byte) string { return fmt.Sprintf("%.24q (%d bytes)", value, len(value)) }
