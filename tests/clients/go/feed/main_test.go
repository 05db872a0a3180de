// Package feed tests the change feed with a consumer that follows TiCDC's rules. The consumer is our
// own, built on kvproto and the PD client. The writers use client-go, unmodified.
package feed

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/txnkv"
	"github.com/tikv/client-go/v2/util/codec"

	"rutile/tests/clients/cluster"
)

// patience limits every wait. No test asserts how fast the machine is.
const patience = 60 * time.Second

var servers *cluster.Cluster

func TestMain(m *testing.M) {
	os.Exit(cluster.Main(m, func(c *cluster.Cluster) { servers = c }))
}

// key returns a key in the test's own part of the key space, as client-go takes it.
func key(t testing.TB, name string) []byte { return []byte(t.Name() + "/" + name) }

// bounds returns the range of the test's keys.
func bounds(t testing.TB) (start, end []byte) { return key(t, ""), []byte(t.Name() + "0") }

// rowKey returns a client's key as rows have it, which is with the prefix of its keyspace.
func rowKey(key []byte) []byte {
	if servers.HasKeyspaces() {
		return slices.Concat([]byte{'x', 0, 0, 0}, key)
	}
	return key
}

// regionKey returns a client's key as region boundaries and registrations have it.
func regionKey(key []byte) string { return string(codec.EncodeBytes(nil, rowKey(key))) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func now(t testing.TB, client *txnkv.Client) uint64 {
	t.Helper()
	ts, err := client.CurrentTimestamp(oracle.GlobalTxnScope)
	must(t, err)
	return ts
}

// split splits the test's range at the named keys.
func split(t testing.TB, client *txnkv.Client, names ...string) {
	t.Helper()
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, key(t, name))
	}
	cluster.Eventually(t, patience, func() error {
		_, err := client.SplitRegions(t.Context(), keys, false, nil)
		return err
	})
}
