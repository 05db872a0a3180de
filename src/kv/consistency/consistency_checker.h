#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/consistency/check_message.h"
#include "kv/consistency/check_pass.h"
#include "store/store.h"
#include "store/store_watcher.h"

namespace rutile::kv {

// Finds replicas that have other data than they should, although all that is on disk can be read: a
// fault of memory, of a disk that lost a write and said nothing, or of this program.
//
// The store that leads a region asks its replicas for a hash of a slice of their data, each at the
// moment when the same entries are applied, one slice every few seconds. If one is found to differ
// from most (ComparisonPass), its store is told, and has it get its data anew
// (Store::OnDifference).
//
// A majority is right only if it shares the replica's history. Earlier releases derived the cluster
// id from the --cluster list, so nodes that were emptied and founded the cluster again pass for its
// peers. In such a cluster a replica gives way only if it has been seen to agree with the others.
//
// Runs on one executor.
class ReplicaComparison final : public store::StoreWatcher,
                                public std::enable_shared_from_this<ReplicaComparison> {
 public:
  struct Options {
    Duration interval = Seconds(5);  // Zero: never.
    std::size_t slice_bytes = std::size_t{16} << 20;
    std::size_t turn_bytes = std::size_t{1} << 20;  // Others use the executor too.
    Duration patience = Seconds(20);                // With replicas that do not answer.
    // Returns whether no other founding can have this cluster's id. Any thread.
    std::function<bool()> has_unique_cluster_id = [] { return true; };
  };
  struct Parts {
    store::Store& store;  // Outlives this.
    Executor& executor;
    const Clock& clock;
    Logger& logger;
  };
  struct Totals {
    std::uint64_t bytes = 0;  // Which replicas agree on, each time that they were compared.
    std::uint64_t differences = 0;
  };

  // Owned by a shared_ptr.
  ReplicaComparison(const Parts& parts, const Options& options)
      : parts_(parts), options_(options) {}

  void Start();
  Totals totals() const { return {.bytes = bytes_.load(), .differences = differences_.load()}; }

  // Reports the replicas here that differ from the others and were kept. Any thread.
  std::vector<Problem> Problems() const;

  // StoreWatcher.
  void OnRegionChanged(RegionId /*region*/) override {}
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  struct Round {
    std::uint64_t number = 0;
    store::Region region = {};
    PeerId self = {};
    Instant until = {};
    Index at = {};
    ComparisonPass::Answers answers = {};
  };

  void Step();
  void Begin(const store::GateState& gate);
  // On the replica's executor.
  void Ask(const Round& round, const SliceQuery& query);
  void Answer(StoreId from, const SliceQuery& query);
  void Hash(StoreId to, SliceReply reply, std::shared_ptr<DataHasher> hasher);
  void OnReply(const SliceReply& reply);
  void Judge();
  void EarnRest(RegionId region, std::uint64_t bytes, bool ends_pass);
  void Tell(const store::Peer& peer, const SliceVerdict& verdict);
  void NoteAgreement(const SliceQuery& query);
  bool HasAgreed(RegionId region) const;
  void TakeVerdict(const SliceVerdict& verdict);

  const Parts parts_;
  const Options options_;

  std::uint64_t next_number_ = 1;
  RegionId last_ = {};  // Which was compared.
  std::optional<Round> round_;
  std::map<RegionId, ComparisonPass> passes_;  // Of regions that are, or were, led here.
  // A small store would read the same data again and again: a region rests after each pass, the
  // longer the more it has.
  struct Rest {
    Duration earned = {};
    Instant until = {};
  };
  std::map<RegionId, Rest> rests_;
  // By region: when all replicas had the same, as their leaders say.
  std::map<RegionId, Index> agreed_;
  // By region: its epoch's version, and the first comparison at that version. An earlier agreement
  // says nothing about keys that a merge has added.
  struct RangeSince {
    std::uint64_t version = 0;
    Index at = {};
  };
  std::map<RegionId, RangeSince> ranges_;
  std::map<PeerId, Instant> told_;
  mutable Mutex mutex_;
  std::map<RegionId, PeerId> kept_ GUARDED_BY(mutex_);  // See Problems().
  std::atomic<std::uint64_t> bytes_ = 0;
  std::atomic<std::uint64_t> differences_ = 0;
};

}  // namespace rutile::kv
