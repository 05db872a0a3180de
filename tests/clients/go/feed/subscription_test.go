package feed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/pingcap/kvproto/pkg/cdcpb"
	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/pd/client/clients/router"
)

// lockPatience is how far a resolved timestamp may lag before the consumer resolves locks.
const lockPatience = 2 * time.Second

// A gap is a part of a subscription's range that has no registration.
type gap struct {
	span
	resolved  uint64
	notBefore time.Time
}

// An ending records why a registration has ended.
type ending struct {
	*registration
	err   *cdcpb.Error // It is nil if the stream has ended.
	cause string
}

type rowID struct {
	key      string
	commitTS uint64
}

// A subscription follows the keys of a test through all regions, as TiCDC follows a table. All of
// its registrations have the same request id. The consumer's lock guards its state.
type subscription struct {
	*consumer
	span
	id         uint64
	checkpoint uint64
	filterLoop bool

	// Registrations and gaps together cover the range, and do not overlap.
	registrations map[uint64]*registration // The key is the region id.
	gaps          []gap
	leaderHints   map[uint64]uint64 // The store that a not_leader error has named for a region.

	rows             map[rowID]*row
	endings          []ending
	refusal          *cdcpb.Error // An error after which TiCDC gives up.
	isClosed         bool
	eventsAfterClose int
}

// subscribe starts to follow the commits above `checkpoint`.
func (c *consumer) subscribe(checkpoint uint64, filterLoop bool) *subscription {
	start, end := bounds(c.t)
	s := &subscription{consumer: c, span: span{regionKey(start), regionKey(end)}, checkpoint: checkpoint,
		filterLoop: filterLoop, registrations: map[uint64]*registration{}, leaderHints: map[uint64]uint64{},
		rows: map[rowID]*row{}}
	s.gaps = []gap{{span: s.span, resolved: checkpoint}}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.id = uint64(len(c.subscriptions) + 1)
	c.subscriptions[s.id] = s
	c.every(20*time.Millisecond, s.fillGaps)
	c.every(500*time.Millisecond, s.resolveLocks)
	return s
}

// close deregisters all regions with one request to each store.
func (s *subscription) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	for store := range s.streams {
		s.send(store, &cdcpb.ChangeDataRequest{RequestId: s.id,
			Request: &cdcpb.ChangeDataRequest_Deregister_{Deregister: &cdcpb.ChangeDataRequest_Deregister{}}})
	}
}

// resolved returns the timestamp up to which the subscription has all rows.
func (s *subscription) resolved() uint64 {
	ts := uint64(math.MaxUint64)
	for _, r := range s.registrations {
		ts = min(ts, r.frontier())
	}
	for _, g := range s.gaps {
		ts = min(ts, g.resolved)
	}
	return ts
}

// awaitResolved waits until `ts` is resolved, and returns the resolved timestamp.
func (s *subscription) awaitResolved(ts uint64) (resolved uint64) {
	s.t.Helper()
	s.await(func() error {
		if s.refusal != nil {
			s.t.Fatalf("the subscription was refused: %v", s.refusal)
		}
		if resolved = s.resolved(); resolved >= ts {
			return nil
		}
		err := fmt.Errorf("%d is resolved, want %d; gaps: %+v", resolved, ts, s.gaps)
		for _, r := range s.registrations {
			if r.frontier() < ts {
				err = errors.Join(err, fmt.Errorf("behind: %+v", *r))
			}
		}
		for _, e := range s.endings[max(0, len(s.endings)-5):] {
			err = errors.Join(err, fmt.Errorf("ended: region %d on store %d: %s", e.region, e.store, e.cause))
		}
		return err
	})
	return resolved
}

// committed returns the rows in (after, upTo] in commit order.
func (s *subscription) committed(after, upTo uint64) []*row {
	s.mu.Lock()
	defer s.mu.Unlock()
	rows := slices.DeleteFunc(slices.Collect(maps.Values(s.rows)), func(r *row) bool {
		return r.CommitTs <= after || r.CommitTs > upTo
	})
	slices.SortFunc(rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(a.CommitTs, b.CommitTs), bytes.Compare(a.Key, b.Key))
	})
	return rows
}

// takeEndings returns the endings since the last call.
func (s *subscription) takeEndings() (endings []ending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	endings, s.endings = s.endings, nil
	return endings
}

func (s *subscription) fillGaps() {
	s.mu.Lock()
	isDue := !s.isClosed && s.refusal == nil &&
		slices.ContainsFunc(s.gaps, func(g gap) bool { return time.Now().After(g.notBefore) })
	s.mu.Unlock()
	if !isDue {
		return
	}
	regions, _ := s.regions() // After a failure, the next turn tries again.
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, region := range regions {
		s.register(region)
	}
}

func (s *subscription) regions() ([]*router.Region, error) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*time.Second)
	defer cancel()
	return s.pd.BatchScanRegions(ctx, []router.KeyRange{{StartKey: []byte(s.start), EndKey: []byte(s.end)}}, 1024)
}

// register registers a region at its leader, unless a part of its range is still registered.
func (s *subscription) register(region *router.Region) {
	meta := region.Meta
	r := &registration{span: span{max(s.start, string(meta.StartKey)), s.end}, region: meta.Id,
		version: meta.RegionEpoch.Version, store: cmp.Or(s.leaderHints[meta.Id], region.Leader.GetStoreId()),
		checkpoint: math.MaxUint64}
	if len(meta.EndKey) > 0 {
		r.end = min(r.end, string(meta.EndKey))
	}
	if s.isClosed || r.store == 0 || r.start >= r.end {
		return
	}
	for _, other := range s.registrations {
		if other.region == r.region || other.overlaps(r.span) {
			return
		}
	}
	var gaps []gap
	for _, g := range s.gaps {
		if !g.overlaps(r.span) {
			gaps = append(gaps, g)
			continue
		}
		if time.Now().Before(g.notBefore) {
			return
		}
		r.checkpoint = min(r.checkpoint, g.resolved)
		for _, rest := range []span{{g.start, r.start}, {r.end, g.end}} {
			if rest.start < rest.end {
				gaps = append(gaps, gap{span: rest, resolved: g.resolved})
			}
		}
	}
	s.gaps, s.registrations[r.region] = gaps, r
	delete(s.leaderHints, r.region)
	s.send(r.store, &cdcpb.ChangeDataRequest{RequestId: s.id, RegionId: r.region, RegionEpoch: meta.RegionEpoch,
		CheckpointTs: r.checkpoint, StartKey: []byte(r.start), EndKey: []byte(r.end),
		ExtraOp: kvrpcpb.ExtraOp_ReadOldValue, FilterLoop: s.filterLoop})
}

// unregister turns a registration into a gap, which is registered again from its last resolved timestamp.
func (s *subscription) unregister(r *registration, how ending) {
	how.registration = r
	s.endings = append(s.endings, how)
	delete(s.registrations, r.region)
	backoff := time.Duration(how.err.GetServerIsBusy().GetBackoffMs()) * time.Millisecond
	s.gaps = append(s.gaps, gap{r.span, r.frontier(), time.Now().Add(backoff)})
}

func (s *subscription) onEvent(r *registration, event *cdcpb.Event) error {
	if err := event.GetError(); err != nil {
		return s.onError(r, err)
	}
	if event.GetEntries() == nil {
		return fmt.Errorf("TiCDC does not expect the event %v", event)
	}
	for _, entry := range event.GetEntries().Entries {
		rows, err := r.onRow(entry)
		if err != nil {
			return err
		}
		for _, next := range rows {
			// A row may come again after a new registration, but it must be the same.
			id := rowID{string(next.Key), next.CommitTs}
			if earlier := s.rows[id]; earlier != nil && !sameRow(earlier, next) {
				return fmt.Errorf("the row %s came again as %s", describe(earlier), describe(next))
			}
			s.rows[id] = next
		}
	}
	return nil
}

func (s *subscription) onError(r *registration, err *cdcpb.Error) error {
	s.unregister(r, ending{err: err, cause: err.String()})
	switch {
	case err.NotLeader != nil:
		s.leaderHints[r.region] = err.NotLeader.GetLeader().GetStoreId()
	case err.EpochNotMatch != nil, err.RegionNotFound != nil, err.ServerIsBusy != nil, err.Congested != nil:
	case err.Compatibility != nil, err.ClusterIdMismatch != nil:
		s.refusal = err
	default: // This includes duplicate_request, since the consumer registers no region twice.
		return fmt.Errorf("TiCDC does not expect the error %v", err)
	}
	return nil
}

// resolveLocks resolves the locks that hold the resolved timestamp back. It leaves those of live
// transactions alone. After a failure, the next turn tries again.
func (s *subscription) resolveLocks() {
	s.mu.Lock()
	resolved, isClosed := s.resolved(), s.isClosed
	s.mu.Unlock()
	limit := oracle.GoTimeToTS(time.Now().Add(-lockPatience))
	if isClosed || resolved >= limit {
		return
	}
	start, end := bounds(s.t)
	if locks, err := (tikv.StoreProbe{KVStore: s.client.KVStore}).ScanLocks(s.ctx, start, end, limit); err == nil {
		s.client.GetLockResolver().ResolveLocks(tikv.NewGcResolveLockMaxBackoffer(s.ctx), 0, locks)
	}
}
