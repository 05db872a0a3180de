#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/tso/timestamp_oracle.h"

namespace rutile::placement {

// Gets fresh timestamps for the store's own use on any node.
//
// If this node is not the placement leader, it asks the leader with a datagram, which may be lost.
// docs/internals/formats/peer-message.md gives the encoding.
//
// Thread-safe. Callbacks run without a lock held, on the caller's thread, a transport thread or an
// executor of the node.
class TimestampRelay {
 public:
  using Done = UniqueFunction<void(Result<Timestamp>)>;
  struct Deps {
    StoreId self = {};
    // Returns the store of the placement leader, as far as this node knows.
    std::function<std::optional<StoreId>()> leader = {};
    // Gets timestamps from the local TSO. It fails if this node is not the leader.
    std::function<void(std::uint32_t count, Done)> grant = {};
    std::function<void(StoreId to, std::string payload)> send = {};
    Executor& executor;  // Runs the timeouts.
    // The first request id. No id of an earlier process of this node may be used again, because a
    // late response to it would carry a stale timestamp.
    std::uint64_t first_id = 0;
  };
  explicit TimestampRelay(Deps deps) : deps_(std::move(deps)), next_id_(deps_.first_id) {}

  // Gets a timestamp that is higher than all that were granted before the call. Fails with
  // kUnavailable if there is no leader or it does not respond within kTimeout. `done` runs exactly
  // once.
  void Get(Done done) { GetBatch(1, std::move(done)); }
  // Like Get(), for `count` consecutive timestamps, of which `done` gets the last. REQUIRES:
  // `count` is 1, or the cluster version is at least kChangeFeeds.
  void GetBatch(std::uint32_t count, Done done);

  // Handles a message from another node's relay.
  void OnDatagram(StoreId from, std::string_view payload);

  static constexpr std::uint8_t kChannel = 2;
  static constexpr Duration kTimeout = Seconds(1);

 private:
  void SendRequest(StoreId leader, std::uint32_t count, Done done);
  void Complete(std::uint64_t id, Result<Timestamp> timestamp);

  const Deps deps_;

  Mutex mutex_;
  std::uint64_t next_id_ GUARDED_BY(mutex_);
  // The requests in flight, by id. None stays longer than kTimeout.
  std::map<std::uint64_t, Done> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
