#include "feed/leader_check.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "codec/fields.h"
#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "kv/changes/change_tap.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/timestamp/lock_bound.h"

namespace rutile::feed {
namespace {

// The first byte of a datagram. docs/internals/formats/peer-message.md has the formats.
constexpr std::uint8_t kCheckRequest = 1;
constexpr std::uint8_t kCheckResponse = 2;
constexpr std::size_t kRegionsPerCheck = 2048;

void SendCheckRequests(store::RegionAccess& store, StoreId to, mvcc::Timestamp at,
                       const std::vector<RegionId>& regions) {
  for (std::size_t begin = 0; begin < regions.size(); begin += kRegionsPerCheck) {
    store::Datagram datagram{.channel = LeaderCheck::kChannel};
    codec::PutFixed8(&datagram.payload, kCheckRequest);
    codec::PutFixed64(&datagram.payload, at.value());
    const std::size_t end = std::min(regions.size(), begin + kRegionsPerCheck);
    for (std::size_t i = begin; i < end; ++i)
      codec::PutVarint(&datagram.payload, regions[i].value());
    store.SendDatagram(to, datagram);
  }
}

}  // namespace

void Fields(auto& io, codec::Is<Confirmation> auto& one) {
  io(one.region, one.version, one.index, codec::Fixed(one.bound));
}

// Admits a timestamp like a read of all keys, and remembers the writes that are in flight below it.
class LeaderCheck::Admission {
 public:
  Admission(const Feeds::Deps& deps, mvcc::Timestamp at) : at_(at) {
    for (const auto& [key, lock] : deps.concurrency.AdmitScan({.at = at}, "", "", SIZE_MAX)) {
      memory_locks_.emplace(codec::EncodeMemcomparable(key), kv::BoundOf(lock, deps.statuses));
    }
    writes_ = deps.timestamped_writes.Bounds();
  }

  mvcc::Timestamp BoundOf(const store::Region& region) const {
    mvcc::Timestamp bound = at_;
    for (auto lock = memory_locks_.lower_bound(region.start_key);
         lock != memory_locks_.end() && region.Contains(lock->first); ++lock) {
      bound = std::min(bound, lock->second);
    }
    const auto write = writes_.find(region.id);
    return write == writes_.end() ? bound : std::min(bound, write->second);
  }

 private:
  const mvcc::Timestamp at_;
  std::map<std::string, mvcc::Timestamp> memory_locks_;  // The keys are like region boundaries.
  std::map<RegionId, mvcc::Timestamp> writes_;
};

// Collects the confirmations for one request. Those that need a ReadIndex round come after Close(),
// and are sent one by one.
struct LeaderCheck::Replies {
  explicit Replies(StoreId requester) : to(requester) {}

  std::vector<Confirmation> Close() {
    const MutexLock lock(mutex);
    is_closed = true;
    return std::move(collected);
  }

  const StoreId to;
  Mutex mutex;
  bool is_closed GUARDED_BY(mutex) = false;
  std::vector<Confirmation> collected GUARDED_BY(mutex);
};

std::vector<Confirmation> LeaderCheck::Check(mvcc::Timestamp at,
                                             const std::vector<RegionId>& regions) {
  const Admission admission(deps_, at);
  const auto replies = std::make_shared<Replies>(deps_.store.id());
  std::map<StoreId, std::vector<RegionId>> remote;
  for (const RegionId region : regions) {
    const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(region);
    if (!state) continue;
    if (state->is_leader) {
      Confirm(*state, admission, replies);
    } else if (const store::Peer* leader = state->region->FindPeer(state->leader)) {
      remote[leader->store].push_back(region);
    }
  }
  for (const auto& [store, ids] : remote) SendCheckRequests(deps_.store, store, at, ids);
  return replies->Close();
}

void LeaderCheck::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != kChannel) return;
  deps_.executor.Post([weak = weak_from_this(), from, payload = datagram.payload] {
    if (const auto self = weak.lock()) self->Receive(from, payload);
  });
}

void LeaderCheck::Receive(StoreId from, std::string_view payload) {
  codec::Reader reader(payload);
  const std::uint8_t kind = reader.Fixed8();
  if (kind == kCheckResponse) {
    std::vector<Confirmation> confirmations;
    if (codec::DecodeFields(reader.rest(), codec::Rest(confirmations))) handler_(confirmations);
    return;
  }
  const mvcc::Timestamp at(reader.Fixed64());
  if (kind != kCheckRequest || !reader.ok()) return;
  const Admission admission(deps_, at);
  const auto replies = std::make_shared<Replies>(from);
  while (reader.ok() && !reader.rest().empty()) {
    const auto state = deps_.store.GetLeaseState(RegionId(reader.Varint()));
    if (state && state->is_leader) Confirm(*state, admission, replies);
  }
  Reply(from, replies->Close());
}

void LeaderCheck::Confirm(const store::LeaseState& state, const Admission& admission,
                          const std::shared_ptr<Replies>& replies) {
  const Confirmation confirmation{.region = state.region->id,
                                  .version = state.region->epoch.version,
                                  .bound = admission.BoundOf(*state.region)};
  deps_.store.CatchUp(confirmation.region,
                      [weak = weak_from_this(), confirmation, term = state.term,
                       replies](const std::optional<store::RegionError>& error) {
                        const auto self = error ? nullptr : weak.lock();
                        if (self) self->OnLeadershipChecked(confirmation, term, *replies);
                      });
}

void LeaderCheck::OnLeadershipChecked(Confirmation confirmation, Term term, Replies& replies) {
  // The position is read first, so that it cannot be from after a split or a merge.
  const bool is_remote = replies.to != deps_.store.id();
  const auto position = is_remote ? deps_.taps.PositionOf(confirmation.region) : std::nullopt;
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(confirmation.region);
  // The target of a pending merge may already be taking writes for these keys.
  if (!state || !state->is_leader || state->term != term || state->region->pending_merge ||
      state->region->epoch.version != confirmation.version) {
    return;
  }
  if (is_remote) {
    if (!position) return;
    // The published index may lag behind writes that have been acknowledged.
    confirmation.index = std::max(state->applied, position->index);
  }
  {
    const MutexLock lock(replies.mutex);
    if (!replies.is_closed) return replies.collected.push_back(confirmation);
  }
  deps_.executor.Post([weak = weak_from_this(), to = replies.to, confirmation] {
    if (const auto self = weak.lock()) self->Reply(to, {confirmation});
  });
}

void LeaderCheck::Reply(StoreId to, const std::vector<Confirmation>& confirmations) {
  if (confirmations.empty()) return;
  if (to == deps_.store.id()) return handler_(confirmations);
  std::string payload = codec::EncodeTagged(kCheckResponse, codec::Rest(confirmations));
  deps_.store.SendDatagram(to, {.channel = kChannel, .payload = std::move(payload)});
}

}  // namespace rutile::feed
