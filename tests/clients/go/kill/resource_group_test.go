package kill

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	groups "github.com/pingcap/kvproto/pkg/resource_manager"
	"github.com/tikv/pd/client/resource_group/controller"
)

func addGroup(t *testing.T, name string, rate uint64) {
	_, err := servers.TxnClient(t).GetPDClient().AddResourceGroup(t.Context(), &groups.ResourceGroup{
		Name: name, Mode: groups.GroupMode_RUMode, Priority: 8,
		RUSettings: &groups.GroupRequestUnitSettings{RU: &groups.TokenBucket{
			Settings: &groups.TokenLimitSettings{FillRate: rate, BurstLimit: int64(rate)}}}})
	if err != nil {
		t.Fatal(err)
	}
}

// startController starts the controller that a TiDB server embeds.
func startController(t *testing.T, id int) *controller.ResourceGroupsController {
	rates, err := controller.NewResourceGroupController(t.Context(), uint64(id),
		servers.TxnClient(t).GetPDClient(), nil)
	if err != nil {
		t.Fatal(err)
	}
	rates.Start(t.Context())
	return rates
}

// The wait of a statement follows the group's unused rate, and not the number of servers. With PD
// it is two seconds.
func TestAStatementInAnIdleResourceGroupGetsTheWholeRate(t *testing.T) {
	const name = "idle"
	addGroup(t, name, 1000)
	wait := func(rates *controller.ResourceGroupsController, units uint64) time.Duration {
		request := controller.NewTestRequestInfo(true, units*1024, 1)
		_, _, waited, _, err := rates.OnRequestWait(t.Context(), name, request)
		if err != nil {
			t.Fatal(err)
		}
		return waited
	}
	var all [4]*controller.ResourceGroupsController
	for i := range all {
		all[i] = startController(t, i+1)
		wait(all[i], 5)
	}
	time.Sleep(2 * time.Second) // Each controller reports after a second.
	// The controller returns the wait that it has computed, which a slow machine does not lengthen.
	if waited := wait(all[0], 3000); waited > 4*time.Second {
		t.Errorf("3,000 units waited %v in an idle group of 1,000 units a second", waited)
	}
}

// spend asks the controller for permission to write until `ctx` ends, and returns the request units
// that it has used after `from`.
func spend(ctx context.Context, t *testing.T, rates *controller.ResourceGroupsController,
	group string, from time.Time) (units float64) {
	request := controller.NewTestRequestInfo(true, 4096, 1)
	for {
		cost, _, _, _, err := rates.OnRequestWait(ctx, group, request)
		if ctx.Err() != nil {
			return units
		}
		if err != nil {
			t.Errorf("a statement would have failed: %v", err)
			return units
		}
		if time.Now().After(from) {
			units += cost.RRU + cost.WRU
		}
	}
}

// Two of the controllers that TiDB embeds share the rate of one group, also while placement's leader
// is killed.
func TestTwoControllersShareAResourceGroupThroughAFailover(t *testing.T) {
	const name, rate, warmUp = "shared", 2000, 10 * time.Second
	span, tolerance := time.Minute, 0.1
	if testing.Short() {
		span, tolerance = 20*time.Second, 0.3
	}
	addGroup(t, name, rate)
	from := time.Now().Add(warmUp)
	ctx, cancel := context.WithDeadline(t.Context(), from.Add(span))
	defer cancel()
	var used [2]float64
	var spenders sync.WaitGroup
	defer spenders.Wait()
	for i := range used {
		rates := startController(t, i+1)
		spenders.Go(func() { used[i] = spend(ctx, t, rates, name, from) })
	}

	time.Sleep(time.Until(from.Add(span / 3)))
	leader := mustRoute(t).PlacementLeader
	servers.Kill(leader)
	time.Sleep(span / 3)
	if err := servers.Restart(leader); err != nil {
		t.Fatal(err)
	}
	spenders.Wait()
	ratio := (used[0] + used[1]) / (rate * span.Seconds())
	t.Logf("the controllers used %.0f and %.0f units, %.3f of the rate", used[0], used[1], ratio)
	if math.Abs(ratio-1) > tolerance || min(used[0], used[1]) < max(used[0], used[1])/3 {
		t.Errorf("the rate must be met within %.0f%%, and be shared", 100*tolerance)
	}
}
