package txn

import (
	"context"
	"testing"
	"time"
)

func TestAUserWorksWithinAPrefixAndNowhereElse(t *testing.T) {
	if !servers.HasAccessControl() {
		t.Skip("the cluster has no access control: the suite `tls` runs this")
	}
	access := func(words ...string) {
		if output, err := servers.Run(context.Background(), append([]string{"access"}, words...)...); err != nil {
			t.Fatalf("%v: %v: %s", words, err, output)
		}
	}
	grant := []string{"grant", "own", "write", "--prefix", prefix(t)}
	if servers.HasKeyspaces() {
		grant = append(grant, "--keyspace", "DEFAULT")
	}
	access(grant...)
	access("assign", "client", "own")
	access("unassign", "client", "all")
	t.Cleanup(func() { access("assign", "client", "all") })

	bothWays(t, func(inner *testing.T) {
		client := servers.TxnClient(inner)
		write(inner, client, contents{"a": "1", "b": "2"})
		expectNow(inner, client, contents{"a": "1", "b": "2"})

		ctx, cancel := context.WithTimeout(inner.Context(), 5*time.Second)
		defer cancel()
		txn := begin(inner, client)
		if err := txn.Set([]byte("of somebody else"), []byte("v")); err != nil {
			inner.Fatal(err)
		}
		err := txn.Commit(ctx)
		if err == nil {
			inner.Fatal("a key outside of the prefix was written")
		}
		inner.Logf("the client says: %v", err)
	})
}
