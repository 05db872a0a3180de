package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/oracle"
)

var errEmptyQueue = errors.New("a queue is empty")

// queue divides the keys into one queue for each worker. Its operation removes the first item and
// appends another. It scans from the start of the queue, where the removed items were.
func (d *dataSet) queue(workers int) operation {
	length := d.keys / workers
	return func(ctx context.Context, worker int) error {
		limit := (worker + 1) * length
		tail := fmt.Appendf(key(limit-1), "/%d", time.Now().UnixNano())
		if d.transactional {
			return d.advanceTxnQueue(ctx, key(limit-length), key(limit), tail)
		}
		return d.advanceRawQueue(ctx, key(limit-length), key(limit), tail)
	}
}

func (d *dataSet) advanceRawQueue(ctx context.Context, start, end, tail []byte) error {
	keys, values, err := d.raw.Scan(ctx, start, end, 1)
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		return errEmptyQueue
	}
	return errors.Join(d.checkValue(values[0], nil), d.raw.Delete(ctx, keys[0]), d.raw.Put(ctx, tail, d.randomValue()))
}

func (d *dataSet) advanceTxnQueue(ctx context.Context, start, end, tail []byte) error {
	txn, err := d.begin()
	if err != nil {
		return err
	}
	defer txn.Rollback()
	txn.GetSnapshot().SetScanBatchSize(2) // client-go replaces a smaller size with its default.
	head, err := txn.Iter(start, end)
	if err != nil {
		return err
	}
	defer head.Close()
	if !head.Valid() {
		return errEmptyQueue
	}
	err = errors.Join(d.checkValue(head.Value(), nil), txn.Delete(head.Key()), txn.Set(tail, d.randomValue()))
	if err != nil {
		return err
	}
	return txn.Commit(ctx)
}

// lockRow reads a row, locks it in a pessimistic transaction, optionally updates it, and commits.
func (d *dataSet) lockRow(ctx context.Context, row []byte, update bool) error {
	txn, err := d.begin()
	if err != nil {
		return err
	}
	defer txn.Rollback()
	txn.SetPessimistic(true)
	if err := d.read(ctx, txn, [][]byte{row}); err != nil {
		return err
	}
	for again := true; again; again = tikverr.IsErrWriteConflict(err) {
		var forUpdateTS uint64
		if forUpdateTS, err = d.txn.CurrentTimestamp(oracle.GlobalTxnScope); err == nil {
			err = txn.LockKeys(ctx, kv.NewLockCtx(forUpdateTS, kv.LockAlwaysWait, time.Now()), row)
		}
	}
	if err == nil && update {
		err = txn.Set(row, d.randomValue())
	}
	if err != nil {
		return err
	}
	return txn.Commit(ctx)
}
