#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "api/common/exec_details.h"
#include "api/tikv/coprocessor_calls.h"
#include "base/task.h"
#include "cop/query.h"
#include "proto/coprocessor.pb.h"

namespace rutile::rpc {

// Validates what all tasks of `request` have in common, and returns the view that they read.
Result<mvcc::View> ViewOfQuery(const ServingConfig& config, const coprocessor::Request& request);

// Runs the query of one region, and holds its memory and its result until it is destroyed.
//
// Each read of the query is a TxnKv::Walk() at the request's timestamp, with one step in each time
// slice. Most queries read only their own region. An index look-up also reads the regions of its
// table rows, if this store leads them. Those reads check locks, the epoch and the safe point like
// any other, and if one cannot begin, its rows are left to TiDB.
//
// Not thread-safe. One read follows another, so its methods never run concurrently.
class CoprocessorTask : public std::enable_shared_from_this<CoprocessorTask> {
 public:
  using ProtoRanges = google::protobuf::RepeatedPtrField<coprocessor::KeyRange>;
  using Finished = UniqueFunction<void()>;

  // Creates the main task of a request, which may use most of the node's query memory, and
  // idle memory beyond that.
  static std::shared_ptr<CoprocessorTask> Main(const CoprocessorDeps& deps);
  // Returns a new quota for the batched tasks of one request.
  static std::shared_ptr<MemoryQuota> NewBatchQuota(const CoprocessorDeps& deps);
  static std::shared_ptr<CoprocessorTask> Batched(const CoprocessorDeps& deps,
                                                  const std::shared_ptr<MemoryQuota>& batch_quota);

  // Reserves memory for the caller's part of the request and the response. If that is rejected, the
  // task has failed, and it returns false.
  bool Reserve(std::size_t bytes);
  // Makes the response report the region's data version. If that is `cached_version`, the query is
  // skipped; zero matches none. It must be called before Start().
  void UseClientCache(std::uint64_t cached_version);
  // Runs `request` on `ranges`, and then calls `done` on any thread. `route` and `ranges` are
  // used only during the call.
  void Start(const kvrpcpb::Context& route, const store::RequestContext& context,
             const ProtoRanges& ranges, cop::Request request, mvcc::View view, Finished done);

  // These methods may be called once the task has finished or failed. Fill() moves the data out of
  // the result, which is empty after a failure.
  const cop::Response& result() const { return result_; }
  void Fill(coprocessor::Response* out);
  void Fill(coprocessor::StoreBatchTaskResponse* out);

 private:
  class Walker;
  // The next read of an index look-up: the first `keys` of the query's lookup_keys().
  struct Lookup {
    store::RequestHeader header;
    KeyRange span;
    std::size_t keys = 0;
  };
  struct ClientCache {
    std::uint64_t cached_version = 0;
    std::uint64_t data_version = 0;  // The version of the first read's snapshot.
    bool is_hit = false;
  };

  // These two create a main task and a batched task.
  CoprocessorTask(CoprocessorDeps deps, std::size_t share_bytes);
  CoprocessorTask(CoprocessorDeps deps, const std::shared_ptr<MemoryQuota>& batch_quota);

  // Begins the next read: that of `lookup_` if it is set, or else that of the task's own region.
  void Read(Finished done);
  void OnRead(kv::TxnReply<kv::Walked> reply, Finished done);
  // Runs when the first read has its snapshot. Returns whether the client's cached result is valid.
  Result<bool> OnSnapshot(const store::ReadView& data, const mvcc::LockMap& locks);
  // Creates the query or takes the suspended one, and points it to the read's snapshot.
  Result<std::unique_ptr<cop::Query>> BeginRead(const store::ReadView& data, const mvcc::View& view,
                                                const mvcc::LockMap& locks);
  // Runs one step, and returns whether the read has ended. It then takes `query`.
  Result<bool> Step(const store::ReadView& data, std::unique_ptr<cop::Query>& query);
  // Skips the query's next lookup keys whose regions this store does not lead, and returns the read
  // of those that follow, if any.
  std::optional<Lookup> PlanLookup(cop::Query& query) const;
  template <class Response>
  void FillCommonFields(Response* out);
  template <class Response>
  void FillOutcome(Response* out);

  const CoprocessorDeps deps_;
  const bool is_batched_;
  cop::MemoryBudget budget_;
  // Covers the task's part of the request and of the response.
  cop::Reservation messages_{budget_};

  store::RequestHeader header_;
  cop::Request request_;
  KeyRange span_;  // It contains all ranges of `request_`.
  mvcc::View view_;
  // Holds the query between two reads. During a read the walker owns it, so that it is destroyed
  // before the snapshot.
  std::unique_ptr<cop::Query> suspended_;
  std::optional<Lookup> lookup_;
  std::optional<ClientCache> cache_;

  kv::TxnReply<kv::Walked> outcome_;
  cop::Response result_;
  const Instant created_;
  bool has_snapshot_ = false;  // OnSnapshot() has succeeded.
  bool has_begun_ = false;     // The first step has begun, so `times_.wait` is final.
  ExecTimes times_;
  cop::QueryStats stats_;
  engine::ReadCounts engine_counts_;
};

// Returns the query of the main task of `request`, without its ranges.
cop::Request QueryOf(const coprocessor::Request& request);

}  // namespace rutile::rpc
