package cluster

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// featuresFlag lists the features that clusters run with, separated by commas. tests/clients/run sets
// it; tests/cluster/features.py describes the features.
const featuresFlag = "RUTILE_TEST_FEATURES"

const tinyRegionBytes = "65536"

func featureIsOn(name string) bool {
	return slices.Contains(strings.Split(os.Getenv(featuresFlag), ","), name)
}

// HasAccessControl reports whether clients are the user `client`, with the role `all`.
func (c *Cluster) HasAccessControl() bool { return featureIsOn("access") }

// HasSmallRegions reports whether nodes split regions below the default size.
func (c *Cluster) HasSmallRegions() bool { return regionBytes() != "" }

// regionBytes returns the value of --region-bytes, or "" for the default.
func regionBytes() string {
	size := os.Getenv("RUTILE_TEST_REGION_BYTES")
	if size == "" && featureIsOn("tiny-regions") {
		return tinyRegionBytes
	}
	return size
}

// enableFeatures creates the keys that the selected features need, and adds their flags.
func (c *Cluster) enableFeatures() error {
	for _, name := range []string{"secret", "disk.key"} {
		secret := make([]byte, 32)
		rand.Read(secret)
		if err := os.WriteFile(c.path(name), fmt.Appendf(nil, "%x\n", secret), 0o600); err != nil {
			return err
		}
	}
	if featureIsOn("encryption") {
		c.flags = append(c.flags, "--encryption-key-file", c.path("disk.key"))
	}
	if featureIsOn("tls") {
		flags, err := enableTLS(c.dir)
		if err != nil {
			return err
		}
		c.flags = append(c.flags, flags...)
	}
	if c.HasAccessControl() {
		c.flags = append(c.flags, "--access-control", "on", "--secret-file", c.path("secret"))
	}
	if size := regionBytes(); size != "" {
		c.flags = append(c.flags, "--region-bytes", size)
	}
	return nil
}

func (c *Cluster) path(name string) string { return filepath.Join(c.dir, name) }

// environment returns the variables with which commands find the cluster and may do everything.
func (c *Cluster) environment() []string {
	variables := append(os.Environ(), "RUTILE_ENDPOINTS="+strings.Join(c.Endpoints(), ","))
	if featureIsOn("tls") {
		variables = append(variables, "RUTILE_TLS_CA="+c.path("ca.pem"), "RUTILE_TLS_CERT="+c.path("node.pem"),
			"RUTILE_TLS_KEY="+c.path("node.key"))
	}
	if c.HasAccessControl() {
		variables = append(variables, "RUTILE_TOKEN_FILE="+c.path("secret"))
	}
	return variables
}

func (c *Cluster) admitClients(ctx context.Context) error {
	for _, words := range [][]string{{"add-user", "client"}, {"grant", "all", "admin"}, {"assign", "client", "all"}} {
		// An election can leave the outcome of an attempt unknown.
		if err := retry(func() error {
			output, err := c.Run(ctx, append(append([]string{"access"}, words...), "--timeout-ms", "60000")...)
			if err != nil {
				return fmt.Errorf("%w: %s", err, output)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// Drill ends a run that has features on with a large snapshot, a crash of all nodes, and a scrub pass.
// RUTILE_TEST_DRILL names the script that does the work; without it, Drill does nothing.
func (c *Cluster) Drill(ctx context.Context) error {
	script := os.Getenv("RUTILE_TEST_DRILL")
	if script == "" {
		return nil
	}
	step := func(name string) error {
		cmd := exec.CommandContext(ctx, script, c.binary, name)
		cmd.Env = c.environment()
		if c.HasKeyspaces() { // Some suites turn keyspaces on themselves.
			cmd.Env = append(cmd.Env, featuresFlag+"=keyspaces,"+os.Getenv(featuresFlag))
		}
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", name, err, output)
		}
		return nil
	}
	if err := step("snapshot"); err != nil {
		return err
	}
	c.KillAll()
	for _, node := range c.Nodes {
		if err := c.Restart(node); err != nil {
			return err
		}
	}
	return step("verify")
}

// Scheme returns the scheme of the URLs by which nodes name themselves.
func Scheme() string {
	if featureIsOn("tls") {
		return "https"
	}
	return "http"
}
