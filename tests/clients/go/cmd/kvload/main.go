// Command kvload generates load through client-go, for bench/compare and bench/applications.
//
//	kvload -pd HOST:PORT[,...] [-txn] [-one-phase] [-keys N] [-value BYTES] [-connections N] [COMMAND...]
//
// Without a command, it reads one from each line of its input, so that its connections and its
// region cache stay warm between runs. It answers each command with one line of JSON.
//
//	preload                       write all keys
//	warm                          read the keys into the block cache
//	split N                       split the keys into N equal regions, and scatter them
//	regions                       count the keys' regions, and their leaders on each store
//	restrict KEYS PER_SECOND      make later commands use only the first keys, at this rate (0: any)
//	run OP CONCURRENCY SECONDS    OP is get, scan, long-scan, queue or timestamp; without -txn also
//	                              put; with -txn also batch-get, hot-update, hot-lock, and txnN or
//	                              writeN, which write N keys with and without reading them first
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pingcap/log"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// timeout limits a command, in addition to the duration of a run.
const timeout = 5 * time.Minute

type reply map[string]any

var replies = json.NewEncoder(os.Stdout)

// options describe a dataSet.
type options struct {
	transactional bool
	onePhase      bool
	keys          int
	valueBytes    int
	connections   uint
	perSecond     float64
}

// An operation is what one worker repeats. It fails unless it reads the expected data.
type operation func(ctx context.Context, worker int) error

// run repeats op on each of the workers until the duration has passed. It counts the operations
// that are still in flight then, so the reply covers all the work that the servers have done. Unless
// perSecond is zero, operations begin at that average rate, at random times.
func run(ctx context.Context, op operation, workers int, duration time.Duration, perSecond float64) (reply, error) {
	var (
		group     sync.WaitGroup
		latencies = make([][]time.Duration, workers)
		errs      = make([][]error, workers)
		start     = time.Now()
	)
	for worker := range workers {
		group.Go(func() {
			due := start
			for begin := start; begin.Sub(start) < duration; begin = time.Now() {
				if perSecond > 0 {
					due = due.Add(time.Duration(rand.ExpFloat64() * float64(workers) / perSecond * float64(time.Second)))
					if due.Sub(start) > duration {
						break
					}
					time.Sleep(time.Until(due))
					begin = time.Now()
				}
				if err := op(ctx, worker); err != nil {
					errs[worker] = append(errs[worker], err)
					time.Sleep(10 * time.Millisecond)
				} else {
					latencies[worker] = append(latencies[worker], time.Since(begin))
				}
			}
		})
	}
	group.Wait()
	elapsed := time.Since(start)

	sorted, failures := slices.Concat(latencies...), slices.Concat(errs...)
	slices.Sort(sorted)
	failure := ""
	if len(failures) > 0 {
		failure = failures[0].Error()
	}
	if len(sorted) == 0 {
		return nil, fmt.Errorf("no operation succeeded: %s", failure)
	}
	percentile := func(p int) float64 { return sorted[(len(sorted)-1)*p/100].Seconds() * 1000 }
	return reply{"operations": len(sorted), "seconds": elapsed.Seconds(), "p50_ms": percentile(50),
		"p99_ms": percentile(99), "longest_ms": percentile(100), "failures": len(failures), "failure": failure}, nil
}

// withTimeout returns a context that outlives its command, because a transaction commits its
// secondary keys in the background.
func withTimeout(limit time.Duration) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(limit, cancel)
	return ctx
}

func execute(data *dataSet, words []string) (reply, error) {
	switch {
	case len(words) == 1 && words[0] == "preload":
		return reply{}, data.preload(withTimeout(timeout))
	case len(words) == 1 && words[0] == "warm":
		return reply{}, data.warm(withTimeout(timeout))
	case len(words) == 1 && words[0] == "regions":
		return data.regions(withTimeout(timeout))
	case len(words) == 2 && words[0] == "split":
		count, err := strconv.Atoi(words[1])
		if err != nil {
			return nil, err
		}
		return reply{}, data.split(withTimeout(timeout), count)
	case len(words) == 3 && words[0] == "restrict":
		_, err := fmt.Sscan(words[1]+" "+words[2], &data.keys, &data.perSecond)
		return reply{}, err
	case len(words) == 4 && words[0] == "run":
		workers, workersErr := strconv.Atoi(words[2])
		duration, durationErr := time.ParseDuration(words[3] + "s")
		op, opErr := data.operation(words[1], workers)
		if err := errors.Join(workersErr, durationErr, opErr); err != nil {
			return nil, err
		}
		return run(withTimeout(duration+timeout), op, workers, duration, data.perSecond)
	}
	return nil, fmt.Errorf("unknown command %q", words)
}

// respond prints the result of a command, and returns whether it has succeeded.
func respond(result reply, err error) bool {
	if err != nil {
		result = reply{"error": err.Error()}
	}
	return replies.Encode(result) == nil && err == nil
}

// redirectLog moves client-go's log off the standard output, which carries the replies.
func redirectLog() {
	level := zap.NewAtomicLevelAt(zap.WarnLevel)
	core := zapcore.NewCore(zapcore.NewConsoleEncoder(zap.NewProductionEncoderConfig()), os.Stderr, level)
	log.ReplaceGlobals(zap.New(core), &log.ZapProperties{Core: core, Syncer: os.Stderr, Level: level})
}

func main() {
	var data dataSet
	pd := flag.String("pd", "", "comma-separated PD endpoints")
	flag.BoolVar(&data.transactional, "txn", false, "use transactional keys instead of raw keys")
	flag.BoolVar(&data.onePhase, "one-phase", false, "use one-phase and async commit, as TiDB does")
	flag.IntVar(&data.keys, "keys", 100000, "number of keys")
	flag.IntVar(&data.valueBytes, "value", 256, "value size in bytes")
	flag.UintVar(&data.connections, "connections", 4, "connections to each store")
	flag.Parse()
	if *pd == "" || data.keys < 1 || data.valueBytes < 1 {
		flag.Usage()
		os.Exit(2)
	}
	redirectLog()
	if err := data.connect(strings.Split(*pd, ",")); err != nil {
		respond(nil, err)
		os.Exit(1)
	}
	if flag.NArg() > 0 {
		if !respond(execute(&data, flag.Args())) {
			os.Exit(1)
		}
		return
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		respond(execute(&data, strings.Fields(lines.Text())))
	}
}
