package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// PinRegions stops everything that changes a route by itself: splits by size, merges, leader balancing, and
// leader transfers after a slow log write. Tests that build requests by hand need this, because they do not
// retry after a region error. It also raises the election timeout, so that a busy machine causes no election.
// A cluster with small regions first splits some, above the key "~".
func (c *Cluster) PinRegions(ctx context.Context) error {
	if c.endSplits != nil {
		c.endSplits()
		c.splits.Wait()
	}
	if err := retry(func() error { return c.pauseSchedulers(ctx) }); err != nil {
		return err
	}
	if c.HasSmallRegions() {
		if err := c.splitBySize(ctx); err != nil {
			return err
		}
	}
	c.KillAll()
	for _, flag := range []string{"--region-bytes", "--merge-after-seconds"} {
		if at := slices.Index(c.flags, flag); at >= 0 {
			c.flags = slices.Delete(c.flags, at, at+2)
		}
	}
	c.flags = append(c.flags, "--merge-after-seconds", "0", "--late-log-ms", "0", "--election-timeout-ms", "3000")
	for _, node := range c.Nodes {
		if err := c.Restart(node); err != nil {
			return err
		}
	}
	if err := c.WaitReady(ctx); err != nil {
		return err
	}
	return retry(func() error {
		if output, err := c.Run(ctx, "status"); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	})
}

func (c *Cluster) pauseSchedulers(ctx context.Context) error {
	settings, err := ClientTLS()
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost,
		Scheme()+"://"+c.Nodes[0].Addr+"/pd/api/v1/schedulers/all", strings.NewReader(`{"delay": 3600}`))
	if err != nil {
		return err
	}
	client := http.Client{
		Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}, Timeout: readyTimeout}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("pausing the schedulers: %s", response.Status)
	}
	return nil
}

// splitBySize writes enough for four regions, and waits for a split.
func (c *Cluster) splitBySize(ctx context.Context) error {
	size, err := strconv.Atoi(regionBytes())
	if err != nil {
		return err
	}
	value := make([]byte, 32<<10)
	for i := range 2 + 4*size/len(value) {
		rand.Read(value)
		key := fmt.Appendf(nil, "~ballast/%06d", i)
		if err := retry(func() error { return c.tryPut(ctx, key, value) }); err != nil {
			return err
		}
	}
	return retry(func() error {
		route, err := c.Route(ctx, nil)
		if err == nil && len(route.Region.EndKey) == 0 {
			err = fmt.Errorf("region %d has not split", route.Region.Id)
		}
		return err
	})
}

// retry repeats an attempt until it succeeds, or returns its last error after two minutes.
func retry(attempt func() error) error {
	deadline := time.Now().Add(2 * time.Minute)
	for {
		if err := attempt(); err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}
