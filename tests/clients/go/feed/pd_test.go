package feed

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/cdcpb"
	pd "github.com/tikv/pd/client"

	"rutile/tests/clients/cluster"
)

// tryPD calls a route of PD's HTTP API, and returns the body of a successful response.
func tryPD(t testing.TB, method, route, body string) ([]byte, error) {
	t.Helper()
	settings, err := cluster.ClientTLS()
	must(t, err)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: settings}, Timeout: patience}
	defer client.CloseIdleConnections()
	request, err := http.NewRequestWithContext(t.Context(), method,
		cluster.Scheme()+"://"+servers.Nodes[0].Addr+"/pd/api/v1/"+route, strings.NewReader(body))
	must(t, err)
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, route, response.Status, text)
	}
	return text, err
}

// callPD calls a route until it succeeds, and decodes the response into `into` unless that is nil.
func callPD(t testing.TB, method, route, body string, into any) {
	t.Helper()
	cluster.Eventually(t, patience, func() error {
		text, err := tryPD(t, method, route, body)
		if err == nil && into != nil {
			must(t, json.Unmarshal(text, into))
		}
		return err
	})
}

// expectSupportedVersion checks for a version that both architectures of TiCDC accept.
func expectSupportedVersion(t testing.TB, what, version string) {
	t.Helper()
	var numbers []int
	if parts := regexp.MustCompile(`^v?(\d+)\.(\d+)\.\d+([-+].*)?$`).FindStringSubmatch(version); parts != nil {
		for _, part := range parts[1:3] {
			number, _ := strconv.Atoi(part)
			numbers = append(numbers, number)
		}
	}
	if slices.Compare(numbers, []int{7, 5}) < 0 || numbers[0] >= 10 {
		t.Errorf("%s has the version %q, but TiCDC needs at least 7.5 and less than 10", what, version)
	}
}

func TestPDAnswersTheCallsOfAStartingTiCDC(t *testing.T) {
	c := newConsumer(t)
	c.subscribeNow(false) // This waits for the cluster version that has change feeds.

	var version struct{ Version string }
	callPD(t, http.MethodGet, "version", "", &version)
	expectSupportedVersion(t, "PD", version.Version)
	stores, err := c.pd.GetAllStores(t.Context())
	must(t, err)
	for _, store := range stores {
		expectSupportedVersion(t, store.Address, store.Version)
	}
	var members []struct{ Health bool }
	callPD(t, http.MethodGet, "health", "", &members)
	if len(stores) != len(servers.Nodes) || len(members) != len(servers.Nodes) {
		t.Errorf("got %d stores and %d members, want %d of each", len(stores), len(members), len(servers.Nodes))
	}

	start, end := bounds(t)
	var scan struct{ Regions []struct{ ID uint64 } }
	query := url.Values{"key": {regionKey(start)}, "end_key": {regionKey(end)}, "limit": {"1024"}}
	callPD(t, http.MethodGet, "regions/key?"+query.Encode(), "", &scan)
	if len(scan.Regions) == 0 || scan.Regions[0].ID == 0 {
		t.Errorf("regions/key returned %+v", scan)
	}
	callPD(t, http.MethodPatch, "config/region-label/rules", `{"sets": [{"id": "ticdc/meta", "rule_type": "key-range",
		"labels": [{"key": "data-type", "value": "meta"}],
		"data": [{"start_key": "6d00000000000000f8", "end_key": "6e00000000000000f8"}]}]}`, nil)

	// TiCDC takes an empty list for the source id 1. TiDB stores another one.
	sourceIDs := func() (values []string) {
		items, _, err := c.pd.LoadGlobalConfig(t.Context(), []string{"source_id"}, "")
		must(t, err)
		for _, item := range items {
			if item.Value != "" {
				values = append(values, item.Value)
			}
		}
		return values
	}
	if got := sourceIDs(); len(got) != 0 {
		t.Errorf("a new cluster has the source id %q", got)
	}
	must(t, c.pd.StoreGlobalConfig(t.Context(), "", []pd.GlobalConfigItem{{Name: "source_id", Value: "2"}}))
	if got := sourceIDs(); !slices.Equal(got, []string{"2"}) {
		t.Errorf("the source id is %q, want 2", got)
	}
}

// awaitOutcome waits until the subscription has made progress or was refused, and returns the refusal.
func (s *subscription) awaitOutcome() (refusal *cdcpb.Error) {
	s.t.Helper()
	s.await(func() error {
		if refusal = s.refusal; refusal == nil && s.resolved() == s.checkpoint {
			return errors.New("the subscription has neither started nor been refused")
		}
		return nil
	})
	return refusal
}

func TestConsumerOfAnotherClusterIsRefused(t *testing.T) {
	c := newConsumer(t)
	c.header.ClusterId++
	mismatch := c.subscribe(now(t, c.client), false).awaitOutcome().GetClusterIdMismatch()
	if mismatch.GetRequest() != c.header.ClusterId || mismatch.GetCurrent() != c.header.ClusterId-1 {
		t.Errorf("got the mismatch %v for the cluster id %d", mismatch, c.header.ClusterId)
	}
}

func TestServiceSafePointKeepsACheckpointUsable(t *testing.T) {
	const service, gcLife = "ticdc-default", time.Second
	c := newConsumer(t)
	gc := func() {
		time.Sleep(gcLife)
		words := []string{"gc", "--life-ms", fmt.Sprint(gcLife.Milliseconds())}
		if servers.HasKeyspaces() {
			words = append(words, "--api-version", "v2")
		}
		run(t, words...)
	}
	protocol{}.write(t, c.client, changes{"a": "0", "b": "0"})
	checkpoint := now(t, c.client)
	lowest, err := c.pd.UpdateServiceGCSafePoint(t.Context(), service, 24*60*60, checkpoint)
	must(t, err)
	if lowest > checkpoint {
		t.Fatalf("the lowest service safe point %d is above the checkpoint %d", lowest, checkpoint)
	}
	want := slices.Concat(protocol{}.write(t, c.client, changes{"a": "1", "b": ""}),
		protocol{}.write(t, c.client, changes{"a": "2"}))
	end := now(t, c.client)

	gc()
	var status struct {
		GCSafePoint uint64 `json:"gc_safe_point"`
	}
	if callPD(t, http.MethodGet, "gc/safepoint", "", &status); status.GCSafePoint == 0 || status.GCSafePoint > checkpoint {
		t.Fatalf("the GC safe point is %d, and the service safe point %d", status.GCSafePoint, checkpoint)
	}
	s := c.subscribe(checkpoint, false)
	newReplica(s).verify(end)
	expectRows(t, "rows", s.committed(0, end), want)
	s.close()

	_, err = c.pd.UpdateServiceGCSafePoint(t.Context(), service, 0, checkpoint)
	must(t, err)
	gc()
	// A store serves the checkpoint until it has learned the new safe point, and then completely.
	cluster.Eventually(t, patience, func() error {
		s := c.subscribe(checkpoint, false)
		defer s.close()
		if refusal := s.awaitOutcome(); refusal != nil {
			if text := refusal.GetCompatibility().GetRequiredVersion(); !strings.Contains(text, "safe point") {
				t.Fatalf("the refusal does not name the safe point: %v", refusal)
			}
			return nil
		}
		expectRows(t, "rows", s.committed(0, s.awaitResolved(end)), want)
		return errors.New("a checkpoint below the GC safe point is accepted")
	})
}
