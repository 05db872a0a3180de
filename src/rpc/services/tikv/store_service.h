#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/quota.h"
#include "base/task.h"
#include "kv/txn/txn_kv.h"
#include "proto/coprocessor.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "rpc/services/methods.h"
#include "rpc/services/request_validation.h"
#include "store/admin/split.h"
#include "store/store.h"

namespace rutile::rpc {

// The calls of TiKV's protocol that are about a store or its regions, not about keys. Terms as for
// TxnService.
class StoreService {
 public:
  using Finished = UniqueFunction<void()>;

  // Has a region split at keys that are in the form of borders.
  using Split = std::function<void(const store::RequestHeader& header,
                                   std::vector<std::string> keys, store::SplitDone done)>;

  // Store and transactions outlive the service. All queries together may hold `query_memory_bytes`.
  StoreService(store::Store& store, kv::TxnKv& txn, Served served, Split split,
               std::size_t query_memory_bytes = std::size_t{1} << 30)
      : store_(store),
        txn_(txn),
        served_(std::move(served)),
        split_(std::move(split)),
        query_memory_(std::make_shared<MemoryQuota>(query_memory_bytes)) {}

  void Register(Methods* methods);

  // A key at which the region begins already is passed over. The answer has all parts, in the order
  // of keys.
  void SplitRegion(const kvrpcpb::SplitRegionRequest&, kvrpcpb::SplitRegionResponse*,
                   Finished done);
  // Up to which timestamp stale reads are served here without asking anybody.
  void GetStoreSafeTs(const kvrpcpb::StoreSafeTSRequest&, kvrpcpb::StoreSafeTSResponse*,
                      Finished done);
  void GetHealthFeedback(const kvrpcpb::GetHealthFeedbackRequest&,
                         kvrpcpb::GetHealthFeedbackResponse*, Finished done);
  // See AnswerCoprocessor().
  void Coprocessor(const coprocessor::Request&, coprocessor::Response*, Finished done);

  // How slow the disk of the log is just now, on which a write has been waiting for so long: from
  // 1, as it should be, to 100 from a second on. Clients read elsewhere from 80 on.
  static constexpr std::int32_t kPromptScore = 1;
  static std::int32_t SlowScoreOf(Duration wait);
  std::int32_t SlowScore() const { return SlowScoreOf(store_.LongestLogWait()); }
  void FillHealth(kvrpcpb::HealthFeedback* out) const;

 private:
  store::Store& store_;
  kv::TxnKv& txn_;
  const Served served_;
  const Split split_;
  const std::shared_ptr<MemoryQuota> query_memory_;
};

}  // namespace rutile::rpc
