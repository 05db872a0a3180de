package feed

import (
	"errors"
	"fmt"
	"testing"

	"github.com/pingcap/kvproto/pkg/cdcpb"
	"github.com/tikv/client-go/v2/util/codec"
)

type row = cdcpb.Event_Row

// A span is a range of encoded keys. Its end is never unbounded.
type span struct{ start, end string }

func (s span) overlaps(other span) bool { return s.start < other.end && other.start < s.end }

type prewriteID struct {
	startTS uint64
	key     string
}

// A registration checks the events of one region, and turns them into committed rows. It fails
// wherever TiCDC would end its process, and also where TiCDC tolerates a breach of the protocol.
type registration struct {
	span
	store, region, version uint64
	checkpoint             uint64

	resolved    uint64 // The last resolved timestamp that the server has sent, or zero.
	initialized bool
	prewrites   map[prewriteID]*row
	early       []*row // Commits and rollbacks that may have overtaken their prewrite in the scan.
}

// frontier returns the timestamp up to which all rows have arrived.
func (r *registration) frontier() uint64 { return max(r.checkpoint, r.resolved) }

// onRow returns the committed rows that `entry` completes.
func (r *registration) onRow(entry *row) ([]*row, error) {
	if entry.Type == cdcpb.Event_INITIALIZED {
		return r.onInitialized()
	}
	if encoded := string(codec.EncodeBytes(nil, entry.Key)); encoded < r.start || encoded >= r.end {
		return nil, fmt.Errorf("the key %q is outside of the registered range", entry.Key)
	}
	id := prewriteID{entry.StartTs, string(entry.Key)}
	prewrite := r.prewrites[id]
	switch entry.Type {
	case cdcpb.Event_COMMITTED:
		return r.accept(entry)
	case cdcpb.Event_PREWRITE:
		if r.prewrites == nil {
			r.prewrites = map[prewriteID]*row{}
		}
		if prewrite == nil || len(entry.Value) > 0 {
			r.prewrites[id] = entry
		}
		return nil, nil
	case cdcpb.Event_COMMIT, cdcpb.Event_ROLLBACK:
		if !r.initialized {
			r.early = append(r.early, entry)
			return nil, nil
		}
		delete(r.prewrites, id)
		if entry.Type == cdcpb.Event_ROLLBACK {
			return nil, nil
		}
		if prewrite == nil {
			return nil, fmt.Errorf("the commit of %q at %d has no prewrite", entry.Key, entry.CommitTs)
		}
		if entry.CommitTs <= r.checkpoint { // A lock can be older than the registration.
			return nil, nil
		}
		joined := *prewrite
		joined.Type, joined.CommitTs = cdcpb.Event_COMMITTED, entry.CommitTs
		return r.accept(&joined)
	}
	return nil, fmt.Errorf("the row of %q has the unknown type %v", entry.Key, entry.Type)
}

func (r *registration) onInitialized() (committed []*row, err error) {
	if r.initialized {
		return nil, errors.New("INITIALIZED came twice")
	}
	r.initialized = true
	for _, entry := range r.early {
		// Without a prewrite, the scan has seen the outcome itself.
		if r.prewrites[prewriteID{entry.StartTs, string(entry.Key)}] != nil {
			rows, err := r.onRow(entry)
			if err != nil {
				return nil, err
			}
			committed = append(committed, rows...)
		}
	}
	return committed, nil
}

func (r *registration) accept(entry *row) ([]*row, error) {
	switch {
	case entry.OpType != cdcpb.Event_Row_PUT && entry.OpType != cdcpb.Event_Row_DELETE:
		return nil, fmt.Errorf("the row of %q has the unknown operation %v", entry.Key, entry.OpType)
	case entry.CommitTs <= r.frontier():
		return nil, fmt.Errorf("the row of %q is late: it was committed at %d, and %d is resolved",
			entry.Key, entry.CommitTs, r.frontier())
	}
	return []*row{entry}, nil
}

func (r *registration) onResolved(ts uint64) error {
	switch {
	case !r.initialized:
		return errors.New("a resolved timestamp came before INITIALIZED")
	case ts == 0 || ts < r.resolved:
		return fmt.Errorf("the resolved timestamp went from %d to %d", r.resolved, ts)
	}
	r.resolved = ts
	return nil
}

// A correct server triggers none of the checks, and Rutile sends no prewrites. This test shows that
// the consumer would notice.
func TestConsumerEnforcesItsRules(t *testing.T) {
	entry := func(kind cdcpb.Event_LogType, key string, commitTS uint64) *row {
		return &row{Type: kind, OpType: cdcpb.Event_Row_PUT, Key: []byte(key), StartTs: 5, CommitTs: commitTS}
	}
	initialized := &row{Type: cdcpb.Event_INITIALIZED}
	prewrite, commit := entry(cdcpb.Event_PREWRITE, "b", 0), entry(cdcpb.Event_COMMIT, "b", 20)
	const fails = -1
	for name, test := range map[string]struct {
		events []any // Each is a row or a resolved timestamp. The checkpoint is 10.
		rows   int
	}{
		"prewrite and commit":         {[]any{initialized, prewrite, commit}, 1},
		"commit overtakes the scan":   {[]any{commit, prewrite, initialized}, 1},
		"commit below the checkpoint": {[]any{prewrite, initialized, entry(cdcpb.Event_COMMIT, "b", 9)}, 0},
		"commit without prewrite":     {[]any{initialized, commit}, fails},
		"commit after rollback":       {[]any{initialized, prewrite, entry(cdcpb.Event_ROLLBACK, "b", 0), commit}, fails},
		"row at the checkpoint":       {[]any{entry(cdcpb.Event_COMMITTED, "b", 10)}, fails},
		"row at the resolved ts":      {[]any{initialized, 20, entry(cdcpb.Event_COMMITTED, "b", 20)}, fails},
		"row outside of the range":    {[]any{entry(cdcpb.Event_COMMITTED, "x", 20)}, fails},
		"resolved during the scan":    {[]any{20}, fails},
		"resolved goes back":          {[]any{initialized, 20, 19}, fails},
	} {
		r := registration{span: span{"a", "c"}, checkpoint: 10}
		got := 0
		for _, event := range test.events {
			var rows []*row
			var err error
			if ts, ok := event.(int); ok {
				err = r.onResolved(uint64(ts))
			} else {
				rows, err = r.onRow(event.(*row))
			}
			if got += len(rows); err != nil {
				got = fails
				break
			}
		}
		if got != test.rows {
			t.Errorf("%s: got %d, want %d", name, got, test.rows)
		}
	}
}
