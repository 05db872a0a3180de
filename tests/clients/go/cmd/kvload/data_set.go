package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"

	"github.com/pingcap/kvproto/pkg/metapb"
	"github.com/tikv/client-go/v2/config"
	"github.com/tikv/client-go/v2/oracle"
	"github.com/tikv/client-go/v2/rawkv"
	"github.com/tikv/client-go/v2/txnkv"
)

const (
	scanLength     = 1000
	longScanLength = 10000
	batchGetKeys   = 100
)

// A dataSet is a range of numbered keys in a cluster, either raw or transactional. After connect,
// it is safe for concurrent use.
type dataSet struct {
	options

	raw   *rawkv.Client // It is nil for transactional keys.
	txn   *txnkv.Client // It also splits and lists the regions of raw keys.
	noise []byte        // Values are slices of these random bytes, so they do not compress.
}

func (d *dataSet) connect(endpoints []string) (err error) {
	config.UpdateGlobal(func(c *config.Config) { c.TiKVClient.GrpcConnectionCount = d.connections })
	d.noise = make([]byte, 4<<20+d.valueBytes)
	rand.NewChaCha8([32]byte{}).Read(d.noise)
	if d.txn, err = txnkv.NewClient(endpoints); err == nil && !d.transactional {
		d.raw, err = rawkv.NewClientWithOpts(context.Background(), endpoints)
	}
	return err
}

func key(i int) []byte { return fmt.Appendf(nil, "k%09d", i) }

func (d *dataSet) randomKey() []byte { return key(rand.IntN(d.keys)) }

func (d *dataSet) randomValue() []byte {
	offset := rand.IntN(len(d.noise) - d.valueBytes)
	return d.noise[offset : offset+d.valueBytes]
}

func (d *dataSet) checkValue(value []byte, err error) error {
	if err == nil && len(value) != d.valueBytes {
		return fmt.Errorf("read a value of %d bytes instead of %d", len(value), d.valueBytes)
	}
	return err
}

func (d *dataSet) read(ctx context.Context, txn *txnkv.KVTxn, keys [][]byte) error {
	if len(keys) == 1 {
		entry, err := txn.Get(ctx, keys[0])
		return d.checkValue(entry.Value, err)
	}
	found, err := txn.BatchGet(ctx, keys)
	for _, k := range keys {
		err = d.checkValue(found[string(k)].Value, err)
	}
	return err
}

func (d *dataSet) begin() (*txnkv.KVTxn, error) {
	txn, err := d.txn.Begin()
	if err == nil {
		txn.SetEnable1PC(d.onePhase)
		txn.SetEnableAsyncCommit(d.onePhase)
	}
	return txn, err
}

// transact writes new values to the keys in one optimistic transaction.
func (d *dataSet) transact(ctx context.Context, keys [][]byte, readFirst bool) error {
	txn, err := d.begin()
	if err != nil {
		return err
	}
	if readFirst {
		if err := d.read(ctx, txn, keys); err != nil {
			return err
		}
	}
	for _, k := range keys {
		if err := txn.Set(k, d.randomValue()); err != nil {
			return err
		}
	}
	return txn.Commit(ctx)
}

// readRandom reads keys from a new snapshot.
func (d *dataSet) readRandom(ctx context.Context, count int) error {
	keys := make([][]byte, count)
	for i := range keys {
		keys[i] = d.randomKey()
	}
	txn, err := d.txn.Begin()
	if err != nil {
		return err
	}
	defer txn.Rollback()
	return d.read(ctx, txn, keys)
}

// count scans `length` keys from the number `first` on, and returns how many it has found.
func (d *dataSet) count(ctx context.Context, first, length int) (int, error) {
	start, end := key(first), key(first+length)
	if !d.transactional {
		keys, _, err := d.raw.Scan(ctx, start, end, length)
		return len(keys), err
	}
	txn, err := d.txn.Begin()
	if err != nil {
		return 0, err
	}
	defer txn.Rollback()
	txn.GetSnapshot().SetScanBatchSize(length + 1)
	found := 0
	it, err := txn.Iter(start, end)
	for ; err == nil && it.Valid(); err = it.Next() {
		found++
	}
	return found, err
}

func (d *dataSet) scan(length int) (operation, error) {
	if d.keys < length {
		return nil, fmt.Errorf("this scan needs at least %d keys", length)
	}
	return func(ctx context.Context, _ int) error {
		found, err := d.count(ctx, rand.IntN(d.keys-length+1), length)
		if err == nil && found != length {
			return fmt.Errorf("a scan found %d keys instead of %d", found, length)
		}
		return err
	}, nil
}

func (d *dataSet) operation(name string, workers int) (operation, error) {
	kind := strings.TrimRight(name, "0123456789")
	size, _ := strconv.Atoi(name[len(kind):])
	switch {
	case workers < 1 || workers > d.keys:
		return nil, fmt.Errorf("the concurrency must be between 1 and %d", d.keys)
	case name == "queue":
		return d.queue(workers), nil
	case name == "hot-update" && d.transactional:
		return func(ctx context.Context, _ int) error { return d.lockRow(ctx, key(0), true) }, nil
	case name == "hot-lock" && d.transactional:
		return func(ctx context.Context, _ int) error { return d.lockRow(ctx, key(d.keys-1), false) }, nil
	case name == "scan":
		return d.scan(scanLength)
	case name == "long-scan":
		return d.scan(longScanLength)
	case name == "timestamp":
		return func(context.Context, int) error {
			_, err := d.txn.CurrentTimestamp(oracle.GlobalTxnScope)
			return err
		}, nil
	case name == "get" && d.transactional:
		return func(ctx context.Context, _ int) error { return d.readRandom(ctx, 1) }, nil
	case name == "batch-get" && d.transactional:
		return func(ctx context.Context, _ int) error { return d.readRandom(ctx, batchGetKeys) }, nil
	case name == "put" && !d.transactional:
		return func(ctx context.Context, _ int) error { return d.raw.Put(ctx, d.randomKey(), d.randomValue()) }, nil
	case name == "get" && !d.transactional:
		return func(ctx context.Context, _ int) error { return d.checkValue(d.raw.Get(ctx, d.randomKey())) }, nil
	case (kind == "txn" || kind == "write") && size > 0 && d.transactional:
		return func(ctx context.Context, worker int) error {
			// Each worker has its own keys throughout the range, so transactions do not conflict.
			keys := make([][]byte, size)
			for i := range keys {
				keys[i] = key(rand.IntN(d.keys/workers)*workers + worker)
			}
			return d.transact(ctx, keys, kind == "txn")
		}, nil
	}
	return nil, fmt.Errorf("there is no operation %q for this kind of keys", name)
}

func (d *dataSet) batchKeys() int { return min(500, max(1, (1<<20)/d.valueBytes)) }

func (d *dataSet) warm(ctx context.Context) (err error) {
	for first := 0; first < d.keys && err == nil; first += d.batchKeys() {
		_, err = d.count(ctx, first, d.batchKeys())
	}
	return err
}

func (d *dataSet) preload(ctx context.Context) error {
	const workers = 4
	batch := d.batchKeys()
	var group sync.WaitGroup
	errs := make([]error, workers)
	for worker := range workers {
		group.Go(func() {
			for first := worker * batch; first < d.keys && errs[worker] == nil; first += workers * batch {
				var keys, values [][]byte
				for i := first; i < min(first+batch, d.keys); i++ {
					keys, values = append(keys, key(i)), append(values, d.randomValue())
				}
				if d.transactional {
					errs[worker] = d.transact(ctx, keys, false)
				} else {
					errs[worker] = d.raw.BatchPut(ctx, keys, values)
				}
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// split splits at encoded keys, which are valid boundaries for raw keys too.
func (d *dataSet) split(ctx context.Context, regions int) error {
	var splitKeys [][]byte
	for i := 1; i < regions; i++ {
		splitKeys = append(splitKeys, key(i*d.keys/regions))
	}
	_, err := d.txn.SplitRegions(ctx, splitKeys, true, nil)
	return err
}

// regions counts a region as replicated if it has a leader, three voters and no pending peer.
func (d *dataSet) regions(ctx context.Context) (reply, error) {
	found, err := d.txn.GetPDClient().ScanRegions(ctx, key(0), key(d.keys), 10000)
	leaders, replicated := map[uint64]int{}, 0
	for _, region := range found {
		if region.Leader.GetStoreId() == 0 {
			continue
		}
		leaders[region.Leader.GetStoreId()]++
		voters := 0
		for _, peer := range region.Meta.Peers {
			if peer.Role == metapb.PeerRole_Voter {
				voters++
			}
		}
		if voters >= 3 && len(region.PendingPeers) == 0 {
			replicated++
		}
	}
	return reply{"regions": len(found), "replicated": replicated, "leaders": leaders}, err
}
