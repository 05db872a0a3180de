package settings

import (
	"math"
	"slices"
	"strings"

	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv"

	"rutile/tests/clients/cluster"
)

// reader returns a value, or `absent`, for each name. A scan adds the keys that lie between them.
type reader func(x *transaction, from *txnkv.KVSnapshot, names []string) (map[string]string, error)

var readers = []reader{pointGets, batchGet, scan(false), scan(true)}

func pointGets(x *transaction, from *txnkv.KVSnapshot, names []string) (map[string]string, error) {
	values := map[string]string{}
	for _, name := range names {
		value, err := cluster.Get(x.ctx, from, x.db.key(name))
		if err != nil && !tikverr.IsErrNotFound(err) {
			return nil, err
		}
		values[name] = string(value)
	}
	return values, nil
}

func batchGet(x *transaction, from *txnkv.KVSnapshot, names []string) (map[string]string, error) {
	found, err := cluster.BatchGet(x.ctx, from, x.db.keys(names))
	values := map[string]string{}
	for _, name := range names {
		values[name] = string(found[string(x.db.key(name))])
	}
	return values, err
}

func scan(reverse bool) reader {
	return func(x *transaction, from *txnkv.KVSnapshot, names []string) (map[string]string, error) {
		values := map[string]string{}
		for _, name := range names {
			values[name] = absent
		}
		start, end := x.db.key(slices.Min(names)), x.db.key(slices.Max(names)+"\x00")
		var it tikv.Iterator
		var err error
		if reverse {
			it, err = from.IterReverse(end, start)
		} else {
			it, err = from.Iter(start, end)
		}
		for ; err == nil && it.Valid(); err = it.Next() {
			values[strings.TrimPrefix(string(it.Key()), x.db.prefix)] = string(it.Value())
		}
		return values, err
	}
}

func (x *transaction) snapshot(ts uint64) *txnkv.KVSnapshot {
	snapshot := x.db.client.GetSnapshot(ts)
	if x.pipelined {
		snapshot.SetPipelined(x.txn.StartTS())
	}
	snapshot.SetReplicaRead(x.replicaRead)
	snapshot.SetLoadBasedReplicaReadThreshold(x.busyThreshold)
	snapshot.SetKVReadTimeout(x.readTimeout)
	snapshot.SetPriority(x.priority)
	return snapshot
}

func (x *transaction) observe(what string, values map[string]string, from, to uint64) {
	x.db.observe(values, from, to, what+" of "+x.String())
}

// read records that the snapshot has values from between the two timestamps.
func (x *transaction) read(what string, how reader, snapshot *txnkv.KVSnapshot, names []string,
	from, to uint64) error {
	values, err := how(x, snapshot, names)
	if err == nil {
		x.note(what)
		x.observe(what, values, from, to)
	}
	return err
}

// query is a SELECT inside the transaction.
func (x *transaction) query(how reader, names ...string) error {
	ts := x.txn.StartTS()
	if x.readCommitted && x.readCheckTS {
		snapshot := x.snapshot(x.latestTS)
		snapshot.SetIsolationLevel(txnkv.RCCheckTS)
		snapshot.SetReplicaRead(kv.ReplicaReadLeader)
		// Despite its old timestamp, the read must not miss an acknowledged commit.
		newest := x.latestTS
		for _, name := range names {
			newest = max(newest, x.db.acknowledgedOn(name))
		}
		err := x.read("checked read", how, snapshot, names, newest, newest)
		if !tikverr.IsErrWriteConflict(err) {
			return err
		}
		x.note("checked read repeated")
	}
	if x.readCommitted {
		if err := x.refresh(); err != nil {
			return err
		}
		ts = x.latestTS
	}
	return x.read("snapshot read", how, x.snapshot(ts), names, ts, ts)
}

// staleQuery is a SELECT under tidb_read_staleness.
func (x *transaction) staleQuery(ts uint64, how reader, names ...string) error {
	snapshot := x.snapshot(ts)
	snapshot.SetIsStalenessReadOnly(true)
	return x.read("stale read", how, snapshot, names, ts, ts)
}

// weakQuery is a SELECT under tidb_read_consistency = weak. It ignores locks, so it may miss commits.
func (x *transaction) weakQuery(how reader, names ...string) error {
	snapshot := x.snapshot(x.latestTS)
	snapshot.SetIsolationLevel(txnkv.RC)
	return x.read("weak read", how, snapshot, names, 0, x.latestTS)
}

// autocommitGet reads one row at the highest timestamp, with which TiDB saves a call to the TSO.
func (x *transaction) autocommitGet(name string) error {
	return x.read("autocommit get", pointGets, x.snapshot(math.MaxUint64), []string{name},
		x.db.acknowledgedOn(name), math.MaxUint64)
}
