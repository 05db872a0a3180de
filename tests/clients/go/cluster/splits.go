package cluster

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/tikv/client-go/v2/util/codec"
)

// splitsFlag is set where regions are to be split all the time that a test runs.
const splitsFlag = "RUTILE_TEST_SPLITS"

const (
	splitEvery  = 100 * time.Millisecond
	mostRegions = 60 // Beyond them there are none left without a border.
)

// SplitAt returns once placement reports a region that starts at the transactional key, which is in
// the default keyspace if the cluster has keyspaces.
func (c *Cluster) SplitAt(ctx context.Context, key []byte) error {
	flags := []string{"--txn", "--format", "hex", "--at", hex.EncodeToString(key)}
	prefix := ""
	if c.HasKeyspaces() {
		flags, prefix = append(flags, "--keyspace", defaultKeyspace), "x\x00\x00\x00"
	}
	boundary := codec.EncodeBytes(nil, append([]byte(prefix), key...))
	return retry(func() error {
		route, err := c.routeOf(ctx, boundary)
		if err != nil || bytes.Equal(route.Region.StartKey, boundary) {
			return err
		}
		output, _ := c.Run(ctx, append([]string{"region", "split", strconv.FormatUint(route.Region.Id, 10)}, flags...)...)
		return fmt.Errorf("no region starts at %q: %s", key, output)
	})
}

// splitRegions cuts one region after another in half, until the context ends. That a region has too
// few keys, or no leader at the moment, is part of it.
func (c *Cluster) splitRegions(ctx context.Context) {
	for ctx.Err() == nil {
		if regions := c.keyRegions(ctx); len(regions) > 0 && len(regions) < mostRegions {
			region := regions[rand.IntN(len(regions))]
			c.Run(ctx, "region", "split", strconv.FormatUint(region, 10), "--wait-seconds", "2")
		}
		select {
		case <-ctx.Done():
		case <-time.After(splitEvery):
		}
	}
}

// keyRegions are the ids of the regions that have keys of users, as their leaders tell them.
func (c *Cluster) keyRegions(ctx context.Context) []uint64 {
	var answer struct {
		Nodes []struct {
			Status *struct {
				Replicas []struct {
					Region     uint64
					Kind, Role string
				}
			}
		}
	}
	output, _ := c.Run(ctx, "status", "--json", "--timeout-ms", "2000")
	if json.Unmarshal([]byte(output), &answer) != nil {
		return nil
	}
	var regions []uint64
	for _, node := range answer.Nodes {
		if node.Status == nil {
			continue
		}
		for _, replica := range node.Status.Replicas {
			if replica.Kind == "keys" && replica.Role == "leader" {
				regions = append(regions, replica.Region)
			}
		}
	}
	return regions
}
