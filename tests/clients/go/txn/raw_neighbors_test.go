package txn

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/tikv/client-go/v2/rawkv"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/util/codec"

	"rutile/tests/clients/cluster"
)

// Raw keys with a long common prefix lie between the keys of transactions, and their regions are
// split at boundaries that a transactional client could not decode.
func TestRawKeysSplitBetweenTransactionalKeys(t *testing.T) {
	if servers.HasKeyspaces() {
		t.Skip("raw and transactional keys never share a region")
	}
	// With API V1, a raw key is compared with encoded keys. This prefix and the test's differ within
	// their first eight bytes, so the transactional keys `before` and `after` surround it.
	const rawPrefix, count = "TestRawL/", 20
	before, after := []byte("TestRawKz"), []byte("TestRawM")
	rawKey := func(n int) []byte { return []byte(rawPrefix + numbered(n)) }
	ctx, client, raw := t.Context(), servers.TxnClient(t), servers.Client(t)

	setBoth := func(value string) {
		t.Helper()
		txn := begin(t, client)
		for _, k := range [][]byte{before, after} {
			if err := txn.Set(k, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		commit(t, txn)
	}
	setBoth("old")
	if _, err := client.SplitRegions(ctx, [][]byte{before}, false, nil); err != nil {
		t.Fatal(err)
	}
	var boundaries [][]byte
	for n := range count {
		if err := raw.Put(ctx, rawKey(n), []byte("raw")); err != nil {
			t.Fatal(err)
		}
		if n%5 == 2 {
			boundaries = append(boundaries, rawKey(n))
		}
	}
	setBoth("cached") // The client now has a route that the next split outdates.
	cluster.Eventually(t, 30*time.Second, func() error {
		split, err := raw.GetPDClient().SplitRegions(ctx, boundaries)
		if err == nil && split.FinishedPercentage != 100 {
			err = fmt.Errorf("only %d%% are split", split.FinishedPercentage)
		}
		return err
	})
	setBoth("new")

	start, end := []byte("TestRawKy"), []byte("TestRawN")
	expectBoth := func(it iterator, err error) {
		t.Helper()
		found := 0
		for ; err == nil && it.Valid(); err = it.Next() {
			if string(it.Value()) == "new" {
				found++
			}
		}
		if err != nil || found != 2 {
			t.Fatalf("a scan found %d of 2 keys: %v", found, err)
		}
	}
	// Each new client has an empty region cache.
	expectBoth(servers.TxnClient(t).GetSnapshot(now(t, client)).Iter(start, end))
	expectBoth(servers.TxnClient(t).GetSnapshot(now(t, client)).IterReverse(end, start))
	probe := tikv.StoreProbe{KVStore: servers.TxnClient(t).KVStore}
	if _, err := probe.ScanLocks(ctx, start, end, math.MaxUint64); err != nil {
		t.Fatalf("scan locks: %v", err)
	}
	cache := servers.TxnClient(t).GetRegionCache()
	if _, err := cache.LoadRegionsInKeyRange(tikv.NewBackoffer(ctx, 20000), start, end); err != nil {
		t.Fatalf("load regions: %v", err)
	}

	expectRaw := func(how string, keys, _ [][]byte, err error) {
		t.Helper()
		if err != nil || len(keys) != count {
			t.Fatalf("%s found %d of %d raw keys: %v", how, len(keys), count, err)
		}
	}
	rawEnd := []byte("TestRawL0")
	keys, values, err := servers.Client(t).Scan(ctx, start, rawEnd, 100, rawkv.ScanKeyOnly())
	expectRaw("a scan across an encoded boundary", keys, values, err)
	// This client's first lookup cannot be told from that of a transactional client.
	keys, values, err = servers.Client(t).Scan(ctx, codec.EncodeBytes(nil, before), rawEnd, 100)
	expectRaw("a scan from an encoded key", keys, values, err)
	keys, values, err = servers.Client(t).ReverseScan(ctx, rawEnd, start, 100)
	expectRaw("a reverse scan", keys, values, err)

	if _, err := client.DeleteRange(ctx, start, end, 1); err != nil {
		t.Fatalf("delete the range: %v", err)
	}
	left, err := cluster.BatchGet(ctx, client.GetSnapshot(now(t, client)), [][]byte{before, after})
	if err != nil || len(left) != 0 {
		t.Fatalf("the deletion left %d keys: %v", len(left), err)
	}
}
