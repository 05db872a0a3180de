package feed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/cdcpb"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/txnkv"
	pd "github.com/tikv/pd/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"rutile/tests/clients/cluster"
)

const ticdcVersion = "8.5.0"

// A consumer talks to the cluster as a TiCDC server does. It has one EventFeedV2 stream to each
// store, which carries the registrations of all of its subscriptions.
type consumer struct {
	t       testing.TB
	ctx     context.Context
	pd      pd.Client     // It has no codec, so it takes and returns encoded keys.
	client  *txnkv.Client // It resolves locks and reads snapshots.
	workers sync.WaitGroup

	mu            sync.Mutex // It guards the fields below, and all subscriptions.
	header        cdcpb.Header
	streams       map[uint64]*stream       // The key is the store id.
	subscriptions map[uint64]*subscription // The key is the request id.
	violation     error                    // The server's first breach of the protocol.
}

// A stream sends its requests from a queue, so that nobody blocks while holding the consumer's lock.
type stream struct {
	requests chan *cdcpb.ChangeDataRequest
}

// newConsumer returns a consumer that runs until the test ends.
func newConsumer(t testing.TB) *consumer {
	t.Helper()
	c := &consumer{t: t, ctx: t.Context(), client: servers.TxnClient(t),
		streams: map[uint64]*stream{}, subscriptions: map[uint64]*subscription{}}
	cluster.Eventually(t, patience, func() (err error) {
		c.pd, err = tikv.NewPDClient(servers.Endpoints())
		return err
	})
	c.header = cdcpb.Header{ClusterId: c.pd.GetClusterID(c.ctx), TicdcVersion: ticdcVersion}
	t.Cleanup(func() {
		c.workers.Wait()
		c.pd.Close()
		if c.violation != nil && !t.Failed() {
			t.Error(c.violation)
		}
	})
	return c
}

// every calls `work` at intervals until the test ends.
func (c *consumer) every(interval time.Duration, work func()) {
	c.workers.Go(func() {
		for c.ctx.Err() == nil {
			work()
			select {
			case <-c.ctx.Done():
			case <-time.After(interval):
			}
		}
	})
}

// await waits until `condition`, which runs under the lock, returns nil. A violation fails the test.
func (c *consumer) await(condition func() error) {
	c.t.Helper()
	cluster.Eventually(c.t, patience, func() error {
		c.t.Helper()
		c.mu.Lock()
		defer c.mu.Unlock()
		must(c.t, c.violation)
		return condition()
	})
}

// send queues a request, and opens the store's stream if needed. The caller holds the lock.
func (c *consumer) send(store uint64, request *cdcpb.ChangeDataRequest) {
	if c.streams[store] == nil {
		s := &stream{requests: make(chan *cdcpb.ChangeDataRequest, 4096)}
		c.streams[store] = s
		c.workers.Go(func() { c.onStreamEnd(store, c.runStream(store, s)) })
	}
	header := c.header
	request.Header = &header
	c.streams[store].requests <- request
}

func (c *consumer) runStream(store uint64, s *stream) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	meta, err := c.pd.GetStore(ctx, store)
	if err != nil {
		return err
	}
	// These are TiCDC's settings. The fixed window makes the server wait within large messages.
	conn, err := cluster.Dial(meta.GetAddress(), grpc.WithInitialWindowSize(64<<10-1),
		grpc.WithInitialConnWindowSize(8<<20), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(256<<20)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: 10 * time.Second, Timeout: 3 * time.Second, PermitWithoutStream: true}))
	if err != nil {
		return err
	}
	defer conn.Close()
	call, err := cdcpb.NewChangeDataClient(conn).EventFeedV2(
		metadata.AppendToOutgoingContext(ctx, "features", "stream-multiplexing"))
	if err != nil {
		return err
	}
	c.workers.Go(func() {
		for {
			select {
			case request := <-s.requests:
				call.Send(request) // Recv reports the failure.
			case <-ctx.Done():
				return
			}
		}
	})
	for {
		message, err := call.Recv()
		if err != nil {
			return err
		}
		c.mu.Lock()
		if err := c.onMessage(store, message); err != nil && c.violation == nil {
			c.violation = fmt.Errorf("store %d: %w", store, err)
		}
		c.mu.Unlock()
	}
}

func (c *consumer) onStreamEnd(store uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch status.Code(err) {
	case codes.Unimplemented, codes.InvalidArgument, codes.Internal:
		if c.violation == nil && c.ctx.Err() == nil {
			c.violation = fmt.Errorf("store %d: %w", store, err)
		}
	}
	delete(c.streams, store)
	for _, s := range c.subscriptions {
		for _, r := range s.registrations {
			if r.store == store {
				s.unregister(r, ending{cause: err.Error()})
			}
		}
	}
}

func (c *consumer) onMessage(store uint64, message *cdcpb.ChangeDataEvent) error {
	if resolved := message.ResolvedTs; resolved != nil {
		if len(message.Events) > 0 {
			return errors.New("a message has both events and a resolved timestamp")
		}
		for _, region := range resolved.Regions {
			if err := c.dispatch(store, resolved.RequestId, region, func(_ *subscription, r *registration) error {
				return r.onResolved(resolved.Ts)
			}); err != nil {
				return err
			}
		}
	}
	for _, event := range message.Events {
		if err := c.dispatch(store, event.RequestId, event.RegionId, func(s *subscription, r *registration) error {
			return s.onEvent(r, event)
		}); err != nil {
			return err
		}
	}
	return nil
}

// dispatch passes an event to its registration. Nothing may follow a registration's error.
func (c *consumer) dispatch(store, request, region uint64, handle func(*subscription, *registration) error) error {
	s := c.subscriptions[request]
	if s != nil && s.isClosed {
		s.eventsAfterClose++ // They can cross the deregistration.
		return nil
	}
	err := errors.New("an event came for no registration")
	if s != nil && s.registrations[region] != nil && s.registrations[region].store == store {
		err = handle(s, s.registrations[region])
	}
	if err != nil {
		return fmt.Errorf("request %d, region %d: %w", request, region, err)
	}
	return nil
}
