package settings

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/txnkv"
	"github.com/tikv/pd/client/opt"
)

const (
	sessions               = 5
	transactionsPerSession = 25
	parent                 = "parent" // Foreign keys refer to this row.
)

var (
	rows    = []string{"row/a0", "row/a1", "row/a2", "row/b0", "row/b1", "row/b2"} // They always exist.
	seats   = []string{"seat/0", "seat/1"}                                         // They come and go.
	allRows = slices.Concat([]string{parent}, rows, seats)
)

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// mix says which kinds of transaction meet in a round. The fewer kinds, the fewer errors are allowed.
type mix struct {
	name                              string
	pessimistic, deferred, optimistic bool
	oneRequest                        bool // Each prewrite has all keys of its transaction.
}

var mixes = []mix{
	{name: "pessimistic", pessimistic: true},
	{name: "deferred", pessimistic: true, deferred: true},
	{name: "optimistic", optimistic: true},
	{name: "all", pessimistic: true, deferred: true, optimistic: true},
}

func (m mix) draw(random *rand.Rand) variables {
	coin := func() bool { return pick(random, false, true) }
	v := variables{
		pessimistic: !m.optimistic || m.pessimistic && coin(),
		asyncCommit: coin(), onePC: coin(), causal: coin(),
		assertions: pick(random, kvrpcpb.AssertionLevel_Off, kvrpcpb.AssertionLevel_Fast,
			kvrpcpb.AssertionLevel_Strict),
		replicaRead: pick(random, kv.ReplicaReadLeader, kv.ReplicaReadFollower, kv.ReplicaReadMixed,
			kv.ReplicaReadLearner, kv.ReplicaReadPreferLeader),
		busyThreshold: pick(random, 0, time.Millisecond, time.Second),
		readTimeout:   pick(random, 0, 500*time.Millisecond),
		priority:      pick(random, txnkv.PriorityNormal, txnkv.PriorityLow, txnkv.PriorityHigh),
	}
	switch {
	case v.pessimistic:
		v.fairLocking, v.sharedLocks, v.deferChecks = coin(), coin(), m.deferred && coin()
		v.readCommitted, v.readCheckTS, v.writeCheckTS = coin(), coin(), coin()
		if servers.HasKeyspaces() { // The README lists this among the known client bugs.
			v.sharedLocks = false
		}
		if m.optimistic {
			// As in TiKV, only a timeout ends a deadlock with a prewrite or a flush.
			v.lockWaitMs = pick(random, kv.LockNoWait, 20, 100)
		}
	case random.IntN(4) == 0 && !servers.HasKeyspaces(): // The client flushes without the keyspace.
		v.pipelined = true
		return v
	default:
		v.checkInPlace = coin()
		// A pessimistic prewrite cannot roll back an async commit before its TTL. If each has some of
		// the other's keys, they wait for 3 s, and several such waits would add up to a long one.
		v.asyncCommit = v.asyncCommit && (!m.pessimistic || m.oneRequest)
	}
	v.source = random.Uint64N(2)
	return v
}

// allowed returns the codes with which a transaction may end.
func (m mix) allowed(v variables) []int {
	if !v.pessimistic {
		return []int{0, duplicateEntry, writeConflict, retryable}
	}
	codes := []int{0, duplicateEntry, deadlock}
	if m.deferred {
		// A deferred check rolls back the owner of a lock that is in its way.
		codes = append(codes, writeConflict, retryable, lockLost)
	}
	if v.lockWaitMs == kv.LockNoWait {
		codes = append(codes, lockNoWait)
	} else if v.lockWaitMs != 0 {
		codes = append(codes, lockWaitTimeout)
	}
	return codes
}

// plan draws the statements of a transaction. `past` is an earlier timestamp of the round.
func plan(x *transaction, random *rand.Rand, past uint64) []func() error {
	order := random.Perm(len(rows))
	a, b, c := rows[order[0]], rows[order[1]], rows[order[2]]
	seat, how := pick(random, seats...), pick(random, readers...)
	if x.pipelined {
		x.note("pipelined")
		// The first flush has the primary key and must not conflict. Otherwise the client leaves no
		// rollback record on it, and whoever has met another of its locks waits for their TTL.
		return []func() error{
			func() error { return x.insert(fmt.Sprint("log/", x.txn.StartTS())) },
			func() error { return x.updateAll(a, b) },
			x.commit,
		}
	}
	if random.IntN(5) == 0 {
		return []func() error{
			func() error { return x.staleQuery(past, how, allRows...) },
			func() error { return x.staleQuery(x.latestTS, how, allRows...) },
			func() error { return x.weakQuery(how, allRows...) },
			func() error { return x.autocommitGet(a) },
		}
	}
	checkForeignKey := func() error { return x.checkForeignKey(parent) }
	optional := []func() error{
		func() error { return x.query(how, b, c, seat) },
		pick(random, func() error { return x.update(b) }, func() error { return x.updateAll(b, c) }),
		pick(random, func() error { return x.insert(seat) }, func() error { return x.change(seat, absent) }),
		pick(random, checkForeignKey, checkForeignKey, func() error { return x.update(parent) }),
	}
	statements := []func() error{func() error { return x.update(a) }}
	for _, i := range random.Perm(len(optional))[:1+random.IntN(len(optional))] {
		statements = append(statements, optional[i])
	}
	if random.IntN(10) == 0 {
		return statements // The transaction is rolled back.
	}
	return append(statements, x.commit)
}

// runSession returns the events of its successful transactions, and the codes of the others.
func (m mix) runSession(t *testing.T, db *database, random *rand.Rand) (events []string) {
	timestamps := []uint64{db.acknowledged()}
	for i := 0; i < transactionsPerSession && !t.Failed(); i++ {
		x, err := db.begin(t, m.draw(random))
		if err != nil {
			t.Error(err)
			break
		}
		for _, statement := range plan(x, random, pick(random, timestamps...)) {
			if err == nil {
				err = statement()
			}
		}
		if x.ctx.Err() != nil {
			t.Errorf("%v took more than %v: %v; locks: %s", x, longWait, err, db.locks(t))
		} else if !slices.Contains(m.allowed(x.variables), mysqlCode(err)) {
			t.Errorf("%v failed: %v", x, err)
		}
		x.close()
		if duplicate, ok := errors.AsType[*tikverr.ErrKeyExist](err); ok {
			end, err := db.now()
			if err != nil {
				t.Error(err)
			}
			name := strings.TrimPrefix(string(duplicate.Key), db.prefix)
			x.observe("duplicate", map[string]string{name: anyValue}, x.txn.StartTS(), end)
		}
		if err != nil {
			x.events = []string{fmt.Sprint(mysqlCode(err))}
		}
		events = append(events, x.events...)
		timestamps = append(timestamps, x.latestTS)
	}
	return events
}

// setGlobals draws the variables that apply to a whole TiDB server.
func setGlobals(t *testing.T, client *txnkv.Client, random *rand.Rand) {
	set := func(option opt.DynamicOption, choices ...any) {
		must(t, client.GetPDClient().UpdateOption(option, pick(random, choices...)))
	}
	set(opt.EnableTSOFollowerProxy, false, true)                         // tidb_enable_tso_follower_proxy
	set(opt.TSOClientRPCConcurrency, 1, 2, 4)                            // tidb_tso_client_rpc_mode
	set(opt.MaxTSOBatchWaitInterval, time.Duration(0), time.Millisecond) // tidb_tso_client_batch_max_wait_time
	set(opt.EnableFollowerHandle, false, true)                           // pd_enable_follower_handle_region
	set(opt.EnableRouterClient, false, true)                             // tidb_enable_batch_query_region
}

// runRound returns the events of all sessions. By turns, the keys of a transaction go into one
// request, which 1PC needs, into several regions, or into a request each.
func (m mix) runRound(t *testing.T, client *txnkv.Client, seed uint64) []string {
	random := rand.New(rand.NewPCG(seed, uint64(slices.Index(mixes, m))))
	setGlobals(t, client, random)
	db := open(t, client)
	switch seed % 3 {
	case 0:
		m.oneRequest = true
	case 1:
		db.split(t, "p", "row/b", "seat/")
	case 2:
		defer kv.TxnCommitBatchSize.Store(kv.TxnCommitBatchSize.Swap(1)) // tidb_txn_commit_batch_size
	}
	db.fill(t, append([]string{parent}, rows...)...)
	events := make([][]string, sessions)
	var wg sync.WaitGroup
	for i := range sessions {
		random := rand.New(rand.NewPCG(random.Uint64(), 0))
		wg.Go(func() { events[i] = m.runSession(t, db, random) })
	}
	wg.Wait()
	// The last transaction finds stray keys, missing keys and forgotten locks.
	last := db.mustBegin(t, variables{pessimistic: true})
	names := slices.AppendSeq([]string{"", "~"}, maps.Keys(db.versions))
	if err := errors.Join(last.query(scan(false), names...), last.readAndLock(false, allRows...)); err != nil {
		t.Errorf("the last transaction failed: %v; locks: %s", err, db.locks(t))
	}
	return slices.Concat(events...)
}

// A seed determines the variables and the statements, but not how the sessions interleave.
func TestConflictingTransactionsAreIsolatedUnderAnyVariables(t *testing.T) {
	client := servers.TxnClient(t)
	awaitClusterVersion(t, client)
	first, seeds := fromEnvironment(t, "RUTILE_TEST_SEED"), 3*fromEnvironment(t, "RUTILE_TEST_SCALE")
	if !testing.Short() {
		seeds *= 5
	}
	counts := map[string]int{}
	for seed := first; seed < first+seeds; seed++ {
		for _, m := range mixes {
			t.Run(fmt.Sprintf("seed-%d-%s", seed, m.name), func(t *testing.T) {
				for _, event := range m.runRound(t, client, seed) {
					counts[event]++
				}
			})
		}
	}
	if t.Failed() {
		return // The summary quotes the last message, which must be the failure.
	}
	t.Log(counts)
	required := []string{"2pc", "async_commit", "1pc", "locked with conflict", "deferred check",
		"missing row not locked", "checked read repeated", "stale read",
		fmt.Sprint(duplicateEntry), fmt.Sprint(deadlock), fmt.Sprint(writeConflict)}
	if !servers.HasKeyspaces() {
		required = append(required, "shared lock", "pipelined")
	}
	for _, event := range required {
		if counts[event] == 0 {
			t.Errorf("no transaction covered %q", event)
		}
	}
}
