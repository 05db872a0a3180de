#pragma once

#include <memory>
#include <vector>

#include "api/tikv/batch_limits.h"
#include "api/tikv/raw_service.h"
#include "api/tikv/store_service.h"
#include "api/txn/txn_service.h"
#include "rpc/dispatch/call_metrics.h"
#include "rpc/dispatch/methods.h"
#include "rpc/dispatch/slow_requests.h"
#include "rpc/dispatch/unsupported_calls.h"

namespace rutile::rpc {

// Serves the BatchCommands stream. A message carries many independent requests, which are answered
// in any order. Each response message carries all responses that are ready when it is sent. Streams
// run concurrently and share the node's memory quotas.
class BatchService {
 public:
  // `raw`, `txn` and `store` outlive the service, which outlives the server. So do `slow`,
  // `unsupported` and `calls`, which may be null. `calls` requires `slow`, which times the
  // commands.
  BatchService(RawService& raw, TxnService& txn, StoreService& store,
               const BatchLimits& limits = {}, SlowRequests* slow = nullptr,
               UnsupportedCalls* unsupported = nullptr, CallMetrics* calls = nullptr)
      : raw_(raw),
        txn_(txn),
        store_(store),
        limits_(limits),
        slow_(slow),
        unsupported_(unsupported),
        recorders_(RecordersOf(calls)),
        quotas_(std::make_shared<BatchQuotas>(limits)) {}

  void Register(Methods* methods);

 private:
  static std::vector<CallRecorder*> RecordersOf(CallMetrics* calls);

  RawService& raw_;
  TxnService& txn_;
  StoreService& store_;
  const BatchLimits limits_;
  SlowRequests* const slow_;
  UnsupportedCalls* const unsupported_;
  const std::vector<CallRecorder*> recorders_;  // The index is a command's field number.
  const std::shared_ptr<BatchQuotas> quotas_;   // Commands in progress share them.
};

}  // namespace rutile::rpc
