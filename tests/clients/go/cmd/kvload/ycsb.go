//go:build ignore

// This file and main.go form a variant of kvload whose operations are YCSB's workloads, a to f.
// go-ycsb needs an older client-go, so bench/comparison/kv.py builds it in tests/clients/ycsb.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/magiconair/properties"
	_ "github.com/pingcap/go-ycsb/db/tikv"
	"github.com/pingcap/go-ycsb/pkg/measurement"
	_ "github.com/pingcap/go-ycsb/pkg/workload"
	"github.com/pingcap/go-ycsb/pkg/ycsb"
	tikverr "github.com/tikv/client-go/v2/error"
)

var workloads = map[string]string{
	"a": "readproportion=0.5 updateproportion=0.5",
	"b": "readproportion=0.95 updateproportion=0.05",
	"c": "readproportion=1 updateproportion=0",
	"d": "readproportion=0.95 updateproportion=0 insertproportion=0.05 requestdistribution=latest",
	"e": "readproportion=0 updateproportion=0 scanproportion=0.95 insertproportion=0.05 maxscanlength=100",
	"f": "readproportion=0.5 updateproportion=0 readmodifywriteproportion=0.5",
}

// A dataSet is YCSB's table. It wraps go-ycsb's driver to check reads, retry conflicts and count inserts.
type dataSet struct {
	options
	ycsb.DB
	inserted atomic.Int64
}

func settings(format string, values ...any) *properties.Properties {
	return properties.MustLoadString(strings.ReplaceAll(fmt.Sprintf(format, values...), " ", "\n"))
}

func (d *dataSet) connect(endpoints []string) (err error) {
	os.Stdout = os.Stderr // go-ycsb's messages must not mix with the replies.
	mode := "raw"
	if d.transactional {
		mode = "txn"
	}
	// go-ycsb's default of 128 connections would leave nothing to batch.
	p := settings("tikv.pd=%s tikv.type=%s tikv.conncount=%d tikv.one_pc=%t tikv.async_commit=%[4]t",
		strings.Join(endpoints, ","), mode, d.connections, d.onePhase)
	measurement.InitMeasure(p)
	d.DB, err = ycsb.GetDBCreator("tikv").Create(p)
	return err
}

// workload keeps the popular keys the same in every run, and continues after the last insert.
// insertcount is the upper bound of the Zipfian distribution, which go-ycsb includes.
func (d *dataSet) workload(mix string) (ycsb.Workload, error) {
	return ycsb.GetWorkloadCreator("core").Create(settings(
		"recordcount=%d insertcount=%d fieldlength=%d requestdistribution=zipfian %s",
		d.keys+int(d.inserted.Load()), d.keys-1, d.valueBytes/10, mix))
}

func (d *dataSet) preload(ctx context.Context) error {
	const batch = 500
	workload, err := d.workload("")
	if err != nil {
		return err
	}
	ctx = workload.InitThread(ctx, 0, 1)
	for left := d.keys; left > 0 && err == nil; left -= batch {
		err = workload.DoBatchInsert(ctx, min(left, batch), d.DB)
	}
	return err
}

// warm reads nearly all records with overlapping scans, because the driver returns no key to resume
// from. A key is "user" and a decimal hash.
func (d *dataSet) warm(ctx context.Context) (err error) {
	for prefix := 100; prefix < 1000 && err == nil; prefix += 4 {
		_, err = d.Scan(ctx, "usertable", fmt.Sprint("user", prefix), min(d.keys/190+1, 10000), nil)
	}
	return err
}

func (d *dataSet) operation(name string, workers int) (operation, error) {
	mix, found := workloads[name]
	if !found || workers < 1 {
		return nil, fmt.Errorf("there is no workload %q with a concurrency of %d", name, workers)
	}
	workload, err := d.workload(mix)
	threads := make([]context.Context, workers)
	return func(ctx context.Context, worker int) error {
		if threads[worker] == nil {
			threads[worker] = workload.InitThread(ctx, worker, workers)
		}
		return workload.DoTransaction(threads[worker], d)
	}, err
}

func (d *dataSet) split(context.Context, int) error { return errors.ErrUnsupported }

func (d *dataSet) regions(context.Context) (reply, error) { return nil, errors.ErrUnsupported }

func (d *dataSet) Read(ctx context.Context, table, key string, fields []string) (map[string][]byte, error) {
	row, err := d.DB.Read(ctx, table, key, fields)
	if err == nil && len(row) != len(fields) {
		err = fmt.Errorf("%s has %d fields instead of %d", key, len(row), len(fields))
	}
	return row, err
}

func (d *dataSet) Update(ctx context.Context, table, key string, values map[string][]byte) error {
	for {
		if err := d.DB.Update(ctx, table, key, values); !tikverr.IsErrWriteConflict(err) {
			return err
		}
	}
}

func (d *dataSet) Insert(ctx context.Context, table, key string, values map[string][]byte) error {
	d.inserted.Add(1)
	return d.DB.Insert(ctx, table, key, values)
}
