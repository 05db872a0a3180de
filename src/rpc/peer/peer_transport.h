#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/entry_limits.h"
#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"
#include "env/env.h"
#include "env/lane.h"
#include "rpc/dispatch/methods.h"
#include "transport/channel.h"

namespace rutile::rpc {

struct PeerTransportOptions {
  ClusterId cluster = {};
  StoreId self = {};
  // The maximum size of the messages that are queued for one store. Further ones are dropped. The
  // default is about one second of log writes on a fast disk. Fragmented messages are counted
  // separately, and the last of them may exceed the limit.
  std::size_t queue_bytes = 64u << 20;
  // The maximum size of a batch, unless a single message is larger.
  std::size_t batch_bytes = 1u << 20;
  // A larger message is sent in fragments of `batch_bytes`. Earlier releases ignore fragments, so
  // the default is nearly the most that they accept in one piece.
  std::size_t max_whole_bytes = kLargeEntryBytes + (48u << 10);
  bool has_large_rows = false;  // The initial value of PeerTransport::has_large_rows().
  // The backoff before a broken stream is reopened. It doubles with every failure, and up to half
  // of it is random jitter, so that nodes do not reconnect in lockstep.
  Duration backoff_min = Milliseconds(100);
  Duration backoff_max = Seconds(1);
  // This node's election timeout, which every batch announces. Zero announces nothing.
  Duration election_timeout = {};
  // Receives the timeout that a batch announces, before its messages are delivered on the same
  // thread.
  std::function<void(StoreId from, Duration timeout)> on_election_timeout = [](StoreId, Duration) {
  };
  // Returns the node's introduction: opaque bytes that are sent at the start of each stream, and
  // again whenever the pointer changes. Null sends nothing. This callback and the next three run on
  // any thread, must not block, and must not call the transport.
  std::function<std::shared_ptr<const std::string>()> introduction = [] {
    return std::shared_ptr<const std::string>();
  };
  // Checks another store's introduction. An error ends its stream before the batch is delivered.
  std::function<Status(StoreId from, std::string_view introduction)> admit =
      [](StoreId, std::string_view) { return Status(); };
  // Called when a node of another cluster has opened a stream from the address `sender`.
  std::function<void(ClusterId cluster, const std::string& sender)> on_other_cluster =
      [](ClusterId, const std::string&) {};
  // Called when the node at a store's address has rejected this node's messages.
  std::function<void(StoreId by)> on_refused = [](StoreId) {};
  // Chooses the lane of a message once the normal lane has had a backlog. It runs on any thread.
  ChooseLane lane_of = [](std::string_view) { return Lane::kNormal; };
  // Chooses the shard of a message on the normal lane; see PeerTransport::AddShard(). It runs on
  // any thread.
  std::function<std::size_t(std::string_view message)> shard_of = {};
  // Logs a message for the operator. It runs on any thread and must not block.
  std::function<void(std::string_view line)> log = [](std::string_view) {};
};

// Carries messages between stores over the gRPC stream `/rutile.Node/Peer`.
//
// Each destination store has two lanes, one for bulk data such as snapshot chunks and one for
// everything else. Each lane is a stream on its own connection, which the first message opens.
// Messages that are sent during one executor task, or while a write is in progress, are batched.
//
// Once the normal lane has had a backlog, it is divided into three. Otherwise heartbeats
// would wait behind appends on a slow link, and the leader would be deposed for being busy.
//
// When a stream breaks, its queued messages are dropped: Raft's own retries are cheaper than
// delivering stale messages.
//
// Sending is thread-safe. The receiver may run on several threads concurrently, but the calls for
// one stream are serialized.
class PeerTransport final : public Transport {
 public:
  // Totals since the transport was created.
  struct Counters {
    std::atomic<std::uint64_t> sent = 0;     // Messages written to a stream.
    std::atomic<std::uint64_t> batches = 0;  // The batches that carried them.
    std::atomic<std::uint64_t> received = 0;
    std::atomic<std::uint64_t> dropped_full = 0;     // The queue was full.
    std::atomic<std::uint64_t> dropped_unknown = 0;  // The store's address was unknown.
    std::atomic<std::uint64_t> dropped_lost = 0;     // The stream broke while they were queued.
    std::atomic<std::uint64_t> streams_opened = 0;
    std::atomic<std::uint64_t> streams_refused = 0;  // Incoming streams that were rejected.
  };
  using ChannelFactory =
      std::function<std::unique_ptr<transport::Channel>(const std::string& address)>;

  // `clock` and `executor` must outlive the transport. Batches are built and backoff timers run on
  // `executor`, which should be the one that the senders run on.
  PeerTransport(PeerTransportOptions options, const Clock& clock, Executor& executor,
                std::unique_ptr<Random> random, ChannelFactory connect);
  // Adds a stream to each normal lane, for the next result of `shard_of` from 1 on. So no thread,
  // here or at the receiver, handles all messages between two stores. Call it before SetAddress().
  void AddShard(Executor& executor, ChannelFactory connect);
  // Makes the bulk lane build its batches on `executor` and open its channels with `connect`. Call
  // it before SetAddress().
  void SetBulkLane(Executor& executor, ChannelFactory connect);
  // Makes urgent messages use channels from `connect` once has_large_rows() is true. Call it before
  // SetAddress().
  void SetHeartbeatLane(ChannelFactory connect);
  // Waits for the receiver calls that are in progress. Nothing is delivered or sent afterward.
  ~PeerTransport() override;

  // Adds the handler for incoming streams to `methods`.
  void Register(Methods& methods);

  // Sets the "host:port" of `store`. A new address takes effect with the next stream.
  void SetAddress(StoreId store, std::string address);

  void Start(Receiver receiver) override;
  void Send(StoreId to, std::string message) override;
  void SendBulk(StoreId to, std::string message) override;
  Duration BulkTransferTime(StoreId to) const override;
  // Returns the transfer time of the normal lanes to all stores together.
  Duration ReplicationTime() const;
  // Returns whether the cluster may hold large rows. It stays true once this node has fragmented a
  // message, or has heard from a node for which it is true.
  bool has_large_rows() const;

  const Counters& counters() const;

 private:
  struct Shared;
  class CallbackScope;
  class Peer;
  class Outgoing;
  class Incoming;

  void SendOnLane(bool is_bulk, StoreId to, std::string message);

  const std::shared_ptr<Shared> shared_;  // Streams and timers may outlive the transport.
};

}  // namespace rutile::rpc
