#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"
#include "env/env.h"
#include "rpc/services/methods.h"
#include "transport/channel.h"

namespace rutile::rpc {

struct PeerTransportOptions {
  ClusterId cluster = {};
  StoreId self = {};
  // What may wait for one store; more is dropped. A second of a fast disk's log.
  std::size_t queue_bytes = 64u << 20;
  // How much goes into one message of the stream, unless a single message is larger.
  std::size_t batch_bytes = 1u << 20;
  // The pause before a lost stream is opened again; doubles with every failure, and up to half of
  // it is left to chance, so that nodes do not come in step.
  Duration backoff_min = Milliseconds(100);
  Duration backoff_max = Seconds(1);
  // This node's election timeout, which every batch announces. Zero announces nothing.
  Duration election_timeout = {};
  // Gets the timeout that a batch announces, before its messages are delivered on the same thread.
  std::function<void(StoreId from, Duration timeout)> on_election_timeout = [](StoreId, Duration) {
  };
  // Returns what this node shows of itself at the start of each stream, and again whenever the
  // pointer changes; null shows nothing. This and the next three run on any thread, must not block,
  // and must not call the transport.
  std::function<std::shared_ptr<const std::string>()> introduction = [] {
    return std::shared_ptr<const std::string>();
  };
  // Gets what another store shows. An error ends its stream before the batch is delivered.
  std::function<Status(StoreId from, std::string_view introduction)> admit =
      [](StoreId, std::string_view) { return Status(); };
  // A node of another cluster has opened a stream from the address `sender`.
  std::function<void(ClusterId cluster, const std::string& sender)> on_other_cluster =
      [](ClusterId, const std::string&) {};
  // The node at a store's address has refused this node's messages.
  std::function<void(StoreId by)> on_refused = [](StoreId) {};
  // Takes a line about something that an operator should know. Any thread; must not block.
  std::function<void(std::string_view line)> log = [](std::string_view) {};
};

// Carries messages between stores over `/rutile.Node/Peer`: for each pair of stores and direction a
// stream on a connection of its own, and another one for bulk. The first message opens it. What is
// sent in one task of the executor, or while a write is under way, goes out together.
//
// A lost stream takes with it what was waiting: Raft's own retries are cheaper than stale messages.
//
// The receiver may run on several threads at once, for one stream on one at a time.
class PeerTransport final : public Transport {
 public:
  // Counts since the start.
  struct Counters {
    std::uint64_t sent = 0;     // Messages handed to a stream.
    std::uint64_t batches = 0;  // In so many writes.
    std::uint64_t received = 0;
    std::uint64_t dropped_full = 0;     // The queue was full.
    std::uint64_t dropped_unknown = 0;  // Nobody has told the address.
    std::uint64_t dropped_lost = 0;     // Waited on a stream that broke.
    std::uint64_t streams_opened = 0;
    std::uint64_t streams_refused = 0;  // Incoming, of another cluster or for another store.
  };
  using ChannelFactory =
      std::function<std::unique_ptr<transport::Channel>(const std::string& address)>;

  // `clock` and `executor` outlive this; `random` is drawn from here only. The executor, best that
  // of the senders, serves to gather and to wait.
  PeerTransport(PeerTransportOptions options, const Clock& clock, Executor& executor,
                std::unique_ptr<Random> random, ChannelFactory connect);
  // From now on bulk gathers on `executor`, and goes by channels of `connect`. Before SetAddress().
  void SendBulkBy(Executor& executor, ChannelFactory connect);
  // Waits for calls of the receiver that are under way. Nothing is delivered or sent afterwards.
  ~PeerTransport() override;

  // Takes incoming streams on the server that `methods` is for.
  void Register(Methods& methods);

  // Where `store` listens, "host:port". A new address is used from the next stream on.
  void SetAddress(StoreId store, std::string address);

  void Start(Receiver receiver) override;
  void Send(StoreId to, std::string message) override;
  void SendBulk(StoreId to, std::string message) override;

  Counters counters() const;

 private:
  struct Shared;
  class Report;
  class Peer;
  class Outgoing;
  class Incoming;

  void SendOn(bool is_bulk, StoreId to, std::string message);

  const std::shared_ptr<Shared> shared_;  // Streams and timers may outlive the transport.
};

}  // namespace rutile::rpc
