// modes commits transactions of each mode through client-go: over two regions, above the 16 KiB at
// which the client divides a prewrite, and both. The cluster in RUTILE_ENDPOINTS must have a region
// boundary at "modes/m". The program uses only calls that all tested versions of client-go have.
package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/txnkv"
)

// A shape is the number of values of 1 KiB on each side of the boundary.
type shape struct {
	name         string
	below, above int
}

func (s shape) pairs(test string) map[string]string {
	pairs := map[string]string{}
	for side, count := range map[string]int{"a": s.below, "z": s.above} {
		for i := range count {
			key := fmt.Sprintf("modes/%s/%s/%02d", side, test, i)
			pairs[key] = fmt.Sprintf("%1024s", key)
		}
	}
	return pairs
}

func commit(ctx context.Context, client *txnkv.Client, locking, protocol string, pairs map[string]string) error {
	txn, err := client.Begin()
	if err != nil {
		return err
	}
	txn.SetPessimistic(locking == "pessimistic")
	txn.SetEnableAsyncCommit(protocol == "async")
	txn.SetEnable1PC(protocol == "1pc")
	for key, value := range pairs {
		if txn.IsPessimistic() {
			lock := kv.NewLockCtx(txn.StartTS(), kv.LockAlwaysWait, time.Now())
			if err := txn.LockKeys(ctx, lock, []byte(key)); err != nil {
				return err
			}
		}
		if err := txn.Set([]byte(key), []byte(value)); err != nil {
			return err
		}
	}
	return txn.Commit(ctx)
}

// verify checks that a scan of both regions finds exactly these pairs of the test.
func verify(client *txnkv.Client, test string, want map[string]string) error {
	txn, err := client.Begin()
	if err != nil {
		return err
	}
	got := map[string]string{}
	it, err := txn.Iter([]byte("modes/"), []byte("modes0"))
	for ; err == nil && it.Valid(); err = it.Next() {
		if key := string(it.Key()); strings.Contains(key, "/"+test+"/") {
			got[key] = string(it.Value())
		}
	}
	if err == nil && !maps.Equal(got, want) {
		err = fmt.Errorf("the %d pairs that were read differ from the %d committed ones", len(got), len(want))
	}
	return err
}

func main() {
	var options []txnkv.ClientOpt
	if os.Getenv("RUTILE_API_VERSION") == "v2" {
		options = append(options, txnkv.WithAPIVersion(kvrpcpb.APIVersion_V2), txnkv.WithKeyspace("DEFAULT"))
	}
	client, err := txnkv.NewClient(strings.Split(os.Getenv("RUTILE_ENDPOINTS"), ","), options...)
	if err != nil {
		fmt.Printf("--- FAIL: connect\n    %v\n", err)
		os.Exit(1)
	}
	code := 0
	for _, locking := range []string{"optimistic", "pessimistic"} {
		for _, protocol := range []string{"2pc", "async", "1pc"} {
			for _, s := range []shape{{"two_regions", 1, 1}, {"large", 40, 0}, {"large_in_two_regions", 40, 40}} {
				test := locking + "_" + protocol + "_" + s.name
				err := commit(context.Background(), client, locking, protocol, s.pairs(test))
				if err == nil {
					err = verify(client, test, s.pairs(test))
				}
				if err != nil {
					fmt.Printf("--- FAIL: %s\n    %v\n", test, err)
					code = 1
				} else {
					fmt.Printf("--- PASS: %s\n", test)
				}
			}
		}
	}
	os.Exit(code)
}
