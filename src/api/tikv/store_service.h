#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/common/convert.h"
#include "api/common/request_validation.h"
#include "api/tikv/coprocessor_calls.h"
#include "base/quota.h"
#include "base/task.h"
#include "kv/txn/txn_kv.h"
#include "proto/coprocessor.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/dispatch/methods.h"
#include "store/admin/split.h"
#include "store/region_access.h"

namespace rutile::rpc {

// Serves the calls of TiKV's protocol that concern a store or whole regions: splits, the safe
// timestamp, health feedback and the coprocessor. Its methods follow the same contract as those of
// TxnService. Thread-safe.
class StoreService {
 public:
  using Finished = UniqueFunction<void()>;

  // Splits a region at `keys`, which are encoded like region boundaries.
  using Split = std::function<void(const store::RequestHeader& header,
                                   std::vector<std::string> keys, store::SplitDone done)>;

  // `store` and `txn` outlive the service. All queries together may hold `query_memory_bytes`.
  // Their random numbers derive from `seed`. `query_metrics` may be null, and outlives all queries.
  StoreService(store::RegionAccess& store, kv::TxnKv& txn, ServingConfig config, Split split,
               std::size_t query_memory_bytes = std::size_t{1} << 30, std::uint64_t seed = 0,
               CoprocessorMetrics* query_metrics = nullptr)
      : store_(store),
        txn_(txn),
        config_(std::move(config)),
        split_(std::move(split)),
        query_memory_(std::make_shared<MemoryQuota>(query_memory_bytes)),
        query_metrics_(query_metrics),
        next_query_seed_(seed) {}

  // Makes the queries borrow from `idle`, which outlives them, and lend to it. It must be called
  // before the first query.
  void ShareQueryMemory(IdleMemory& idle);
  void Register(Methods* methods);
  const store::RegionAccess& regions() const { return store_; }

  // Ignores a split key that equals the region's start key. The response lists all resulting
  // regions in key order.
  void SplitRegion(const RequestContext&, const kvrpcpb::SplitRegionRequest&,
                   kvrpcpb::SplitRegionResponse*, Finished done);
  // Returns the timestamp up to which this store can serve stale reads locally.
  void GetStoreSafeTs(const RequestContext&, const kvrpcpb::StoreSafeTSRequest&,
                      kvrpcpb::StoreSafeTSResponse*, Finished done);
  void GetHealthFeedback(const RequestContext&, const kvrpcpb::GetHealthFeedbackRequest&,
                         kvrpcpb::GetHealthFeedbackResponse*, Finished done);
  // See HandleCoprocessorRequest().
  void Coprocessor(const RequestContext&, const coprocessor::Request&, coprocessor::Response*,
                   Finished done);

  // The slow score rates the Raft log's disk by how long its oldest pending write has waited. It
  // ranges from 1 (healthy) to 100 (a second or more). Clients read from other replicas at 80 and
  // above.
  static constexpr std::int32_t kHealthyScore = 1;
  static std::int32_t SlowScoreOf(Duration wait);
  std::int32_t SlowScore() const { return SlowScoreOf(store_.LongestLogWait()); }
  void FillHealth(kvrpcpb::HealthFeedback* out) const;

  // The transport load is the CPU usage of the client threads, in percent of one CPU. Above its
  // `overload-threshold`, client-go waits for `max-batch-wait-time` to send fuller batches.
  std::uint64_t transport_load() const { return transport_load_.load(std::memory_order_relaxed); }
  void set_transport_load(std::uint64_t percent) { transport_load_ = percent; }

 private:
  CoprocessorDeps NextQueryDeps();

  store::RegionAccess& store_;
  kv::TxnKv& txn_;
  const ServingConfig config_;
  const Split split_;
  const std::shared_ptr<MemoryQuota> query_memory_;
  IdleMemory* idle_memory_ = nullptr;
  CoprocessorMetrics* const query_metrics_;
  std::atomic<std::uint64_t> next_query_seed_;
  std::atomic<std::uint64_t> transport_load_ = 0;
};

}  // namespace rutile::rpc
