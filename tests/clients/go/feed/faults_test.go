package feed

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/pingcap/kvproto/pkg/metapb"

	"rutile/tests/clients/cluster"
)

// steps returns all steps of a test, or only the first `short` ones with -short.
func steps[T any](short int, all ...T) []T {
	if testing.Short() {
		return all[:short]
	}
	return all
}

// run runs a command until it succeeds.
func run(t testing.TB, words ...string) {
	t.Helper()
	cluster.Eventually(t, patience, func() error {
		if output, err := servers.Run(t.Context(), words...); err != nil {
			return fmt.Errorf("rutile %v: %w: %s", words, err, output)
		}
		return nil
	})
}

// moveLeadersAway makes every registration's replica a follower. `turn` selects the new leader.
func moveLeadersAway(t testing.TB, s *subscription, turn int) {
	t.Helper()
	moved := map[uint64]bool{} // Small regions keep splitting, so a retry must not start over.
	cluster.Eventually(t, patience, func() error {
		regions, err := s.regions()
		if err != nil {
			return err
		}
		for _, region := range regions {
			if moved[region.Meta.Id] {
				continue
			}
			s.mu.Lock()
			r := s.registrations[region.Meta.Id]
			s.mu.Unlock()
			if r == nil {
				return fmt.Errorf("region %d is not registered", region.Meta.Id)
			}
			others := slices.DeleteFunc(slices.Clone(region.Meta.Peers), func(p *metapb.Peer) bool {
				return p.StoreId == r.store
			})
			if output, err := servers.Run(t.Context(), "region", "transfer-leader", strconv.FormatUint(r.region, 10),
				strconv.FormatUint(others[turn%len(others)].Id, 10), "--wait-seconds", "5"); err != nil {
				return fmt.Errorf("%w: %s", err, output)
			}
			moved[r.region] = true
		}
		return nil
	})
}

// mergeAt removes the region boundary at the named key.
func mergeAt(t testing.TB, s *subscription, name string) {
	t.Helper()
	boundary := regionKey(key(t, name))
	cluster.Eventually(t, patience, func() error {
		regions, err := s.regions()
		if err != nil {
			return err
		}
		for i, left := range regions[:max(0, len(regions)-1)] {
			if string(left.Meta.EndKey) == boundary {
				_, err := tryPD(t, http.MethodPost, "operators", fmt.Sprintf(
					`{"name": "merge-region", "source_region_id": %d, "target_region_id": %d}`,
					left.Meta.Id, regions[i+1].Meta.Id))
				return fmt.Errorf("the boundary remains; the last request returned: %v", err)
			}
		}
		return nil
	})
}

// expectEpochError checks that `what` has ended a running registration with epoch_not_match.
func expectEpochError(t testing.TB, s *subscription, what string) {
	t.Helper()
	if !slices.ContainsFunc(s.takeEndings(), func(e ending) bool {
		return e.initialized && e.err.GetEpochNotMatch() != nil
	}) {
		t.Errorf("no %s has ended a registration with epoch_not_match", what)
	}
}

// expectNoRescan checks that only splits and merges have ended running registrations, except on the
// store `restarted`.
func expectNoRescan(t testing.TB, s *subscription, restarted uint64) {
	t.Helper()
	for _, e := range s.takeEndings() {
		if e.initialized && e.store != restarted && e.err.GetEpochNotMatch() == nil {
			t.Errorf("the registration of region %d on store %d has ended: %s", e.region, e.store, e.cause)
		}
	}
}

// startReplication returns a replica of three regions that are under load.
func startReplication(t testing.TB) (*replica, *load) {
	t.Helper()
	c := newConsumer(t)
	split(t, c.client, "", numbered(loadKeys/3), numbered(2*loadKeys/3))
	r := newReplica(c.subscribeNow(false))
	return r, startLoad(t, c.client)
}

// catchUp lets the load run, and then checks the replica at a current timestamp.
func catchUp(t testing.TB, r *replica, l *load) {
	t.Helper()
	l.awaitProgress(t)
	r.verify(now(t, r.from.client))
}

func TestCopyFollowsSplitsAndMerges(t *testing.T) {
	r, l := startReplication(t)
	for _, at := range [][]string{{"010"}, {"100", "110", "120"}, {"105", "190", "020"}} {
		split(t, r.from.client, at...)
		catchUp(t, r, l)
	}
	merges := steps(2, 10, 110, 105, 190)
	if servers.HasSmallRegions() {
		// A merge is refused if its result would be almost full, so each region gets only one key.
		var at []string
		for _, n := range merges {
			at = append(at, numbered(n-1), numbered(n+1))
		}
		split(t, r.from.client, at...)
		catchUp(t, r, l)
	}
	expectEpochError(t, r.from, "split")
	for _, n := range merges {
		mergeAt(t, r.from, numbered(n))
		catchUp(t, r, l)
	}
	expectEpochError(t, r.from, "merge")
	l.finish(t, r)

	// The scan of the merged regions must find the same rows, whichever region has written them.
	scan := r.from.subscribe(r.from.checkpoint, false)
	newReplica(scan).verify(r.ts)
	expectRows(t, "scan", scan.committed(0, r.ts), r.from.committed(0, r.ts))
}

func TestLeaderTransferCausesNoRescan(t *testing.T) {
	r, l := startReplication(t)
	for _, turn := range steps(1, 0, 1) {
		catchUp(t, r, l)
		moveLeadersAway(t, r.from, turn)
	}
	catchUp(t, r, l)
	l.finish(t, r) // The followers must also resolve timestamps once the regions are idle.
	expectNoRescan(t, r.from, 0)
}

func TestRollingRestartRescansOnlyOnTheRestartedNode(t *testing.T) {
	r, l := startReplication(t)
	stores, err := r.from.pd.GetAllStores(t.Context())
	must(t, err)
	for i, node := range steps(2, servers.Nodes...) {
		store := stores[slices.IndexFunc(stores, func(s *metapb.Store) bool { return s.Address == node.Addr })]
		if i == 0 {
			servers.Kill(node) // It has no time to transfer its leaders.
		} else {
			must(t, servers.Terminate(node))
		}
		catchUp(t, r, l)
		must(t, servers.Restart(node))
		run(t, "status")
		catchUp(t, r, l)
		expectNoRescan(t, r.from, store.Id)
	}
	l.finish(t, r)
}
