// This program increments a counter from ten concurrent transactions.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	tikvlog "github.com/pingcap/log"
	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/txnkv"
	"go.uber.org/zap"
)

// increment adds one to a key in a transaction, and returns the new value.
func increment(ctx context.Context, client *txnkv.Client, key []byte) (int, error) {
	txn, err := client.Begin()
	if err != nil {
		return 0, err
	}
	defer txn.Rollback() // This has no effect after Commit.

	count := 0
	entry, err := txn.Get(ctx, key)
	if err == nil {
		count, err = strconv.Atoi(string(entry.Value))
	}
	if err != nil && !tikverr.IsErrNotFound(err) {
		return 0, err
	}
	if err := txn.Set(key, []byte(strconv.Itoa(count+1))); err != nil {
		return 0, err
	}
	return count + 1, txn.Commit(ctx)
}

func main() {
	tikvlog.SetLevel(zap.FatalLevel) // The client logs to standard output.
	client, err := txnkv.NewClient([]string{"127.0.0.1:20160"})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, key := context.Background(), []byte("ticket")
	tickets := make([]int, 10)
	var workers sync.WaitGroup
	for i := range tickets {
		workers.Go(func() {
			ticket, err := increment(ctx, client, key)
			for tikverr.IsErrWriteConflict(err) {
				time.Sleep(rand.N(50 * time.Millisecond))
				ticket, err = increment(ctx, client, key)
			}
			if err != nil {
				log.Fatal(err)
			}
			tickets[i] = ticket
		})
	}
	workers.Wait()
	slices.Sort(tickets)
	fmt.Println("tickets:", tickets)
}
