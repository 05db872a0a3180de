// Package settings drives client-go as TiDB does under its system variables, which docs/develop/tidb.md
// lists. It needs no TiDB, and so it sends no coprocessor requests.
package settings

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv"

	"rutile/tests/clients/cluster"
)

// longWait is longer than the 3 s for which an optimistic lock can block a transaction that it waits
// for, and shorter than the 20 s after which a forgotten pessimistic lock expires.
const longWait = 15 * time.Second

var servers *cluster.Cluster

func TestMain(m *testing.M) {
	os.Exit(cluster.Main(m, func(c *cluster.Cluster) {
		servers = c
		if c.HasSmallRegions() {
			return // These runs are about splits under load.
		}
		// An election drops the locks in memory, which some mixes do not allow for.
		if err := c.PinRegions(context.Background()); err != nil {
			fmt.Fprintf(os.Stderr, "--- FAIL: pinning regions: %v\n%s", err, c.LogTails())
			os.Exit(1)
		}
	}))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fromEnvironment returns the number in an environment variable, or 1 if it is not set.
func fromEnvironment(t testing.TB, name string) uint64 {
	t.Helper()
	if os.Getenv(name) == "" {
		return 1
	}
	n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
	must(t, err)
	return n
}

// database is one test's part of the key space, with the history of the transactions on it.
type database struct {
	client *txnkv.Client
	prefix string
	history
}

// open returns an empty database, whose history is checked at the end of the test.
func open(t *testing.T, client *txnkv.Client) *database {
	db := &database{client: client, prefix: t.Name() + "/"}
	t.Cleanup(func() { must(t, db.check()) })
	return db
}

func (db *database) key(name string) []byte { return []byte(db.prefix + name) }

func (db *database) keys(names []string) (keys [][]byte) {
	for _, name := range names {
		keys = append(keys, db.key(name))
	}
	return keys
}

func (db *database) now() (uint64, error) {
	return db.client.CurrentTimestamp(oracle.GlobalTxnScope)
}

// locks describes the current locks, to explain a long wait.
func (db *database) locks(t *testing.T) (text string) {
	probe := tikv.StoreProbe{KVStore: db.client.KVStore}
	locks, err := probe.ScanLocks(t.Context(), db.key(""), db.key("~"), math.MaxUint64)
	if err != nil {
		return err.Error()
	}
	for _, lock := range locks {
		text += fmt.Sprintf("\n%s: %v of %d, TTL %d, primary %s", lock.Key, lock.LockType, lock.TxnID,
			lock.TTL, lock.Primary)
	}
	return text
}

func (db *database) split(t *testing.T, names ...string) {
	t.Helper()
	cluster.Eventually(t, longWait, func() error {
		_, err := db.client.SplitRegions(t.Context(), db.keys(names), false, nil)
		return err
	})
}

func (db *database) mustBegin(t *testing.T, v variables) *transaction {
	t.Helper()
	txn, err := db.begin(t, v)
	must(t, err)
	t.Cleanup(txn.close)
	return txn
}

// fill inserts rows in a transaction of their own.
func (db *database) fill(t *testing.T, names ...string) {
	t.Helper()
	txn := db.mustBegin(t, variables{})
	for _, name := range names {
		must(t, txn.insert(name))
	}
	must(t, txn.commit())
}

// awaitClusterVersion waits until a new cluster has enabled shared locks and transaction sources.
func awaitClusterVersion(t *testing.T, client *txnkv.Client) {
	t.Helper()
	db := &database{client: client, prefix: "version/"}
	cluster.Eventually(t, time.Minute, func() error {
		x := db.mustBegin(t, variables{pessimistic: true, sharedLocks: true, source: 1})
		defer x.close()
		return errors.Join(x.insert(x.newValue()), x.checkForeignKey(parent), x.commit())
	})
}
