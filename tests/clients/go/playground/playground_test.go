// Package playground runs TiKV's Go client on `rutile playground --secure`, with a certificate from
// `rutile cert issue`.
package playground

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tikv/client-go/v2/config"
	"github.com/tikv/client-go/v2/rawkv"
	"github.com/tikv/client-go/v2/txnkv"

	"rutile/tests/clients/cluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start returns the endpoints of a new playground, and makes clients use a user with rights to "shop/".
func start(t *testing.T) []string {
	binary, dir := os.Getenv("RUTILE_BINARY"), filepath.Join(t.TempDir(), "playground")
	playground := exec.Command(binary, "playground", "--secure", "--dir", dir)
	runtime.LockOSThread() // The signal is sent when the starting thread ends.
	playground.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	playground.Stderr = os.Stderr
	output, err := playground.StdoutPipe()
	must(t, err)
	must(t, playground.Start())
	t.Cleanup(func() {
		_ = playground.Process.Signal(syscall.SIGTERM)
		_ = playground.Wait()
	})
	for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "RUTILE_CREDENTIALS"); {
		if !lines.Scan() {
			t.Fatal("the playground has ended")
		}
	}
	path, err := exec.Command(binary, "cert", "issue", filepath.Join(dir, "secure"), "shop", "--prefix", "shop/").Output()
	must(t, err)
	credentials, err := os.ReadFile(strings.TrimSpace(string(path)))
	must(t, err)
	user := filepath.Join(dir, "secure", "users", "shop")
	config.UpdateGlobal(func(conf *config.Config) {
		conf.Security = config.NewSecurity(user+"/ca.pem", user+"/cert.pem", user+"/key.pem", nil)
	})
	return strings.Split(strings.Split(string(credentials), `"`)[1], ",")
}

func TestAnIssuedCertificateWorksWithinItsPrefix(t *testing.T) {
	cluster.Quiet()
	endpoints := start(t)
	raw, err := rawkv.NewClient(t.Context(), endpoints, config.GetGlobalConfig().Security)
	must(t, err)
	defer raw.Close()
	must(t, raw.Put(t.Context(), []byte("shop/raw"), []byte("1")))
	if value, err := raw.Get(t.Context(), []byte("shop/raw")); string(value) != "1" {
		t.Fatalf("read %q, %v", value, err)
	}

	client, err := txnkv.NewClient(endpoints)
	must(t, err)
	defer client.Close()
	txn, err := client.Begin()
	must(t, err)
	must(t, txn.Set([]byte("shop/txn"), []byte("2")))
	must(t, txn.Commit(t.Context()))
	txn, err = client.Begin()
	must(t, err)
	if value, err := cluster.Get(t.Context(), txn, []byte("shop/txn")); string(value) != "2" {
		t.Fatalf("read %q, %v", value, err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := raw.Put(ctx, []byte("bank/1"), []byte("v")); err == nil || !strings.Contains(err.Error(), "lacks") {
		t.Fatalf("a write outside of the prefix gave %v", err)
	}
}
