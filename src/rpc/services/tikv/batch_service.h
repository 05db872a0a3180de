#pragma once

#include <memory>

#include "rpc/services/methods.h"
#include "rpc/services/slow_requests.h"
#include "rpc/services/tikv/batch_limits.h"
#include "rpc/services/tikv/raw_service.h"
#include "rpc/services/tikv/store_service.h"
#include "rpc/services/txn/txn_service.h"
#include "rpc/services/unsupported_calls.h"

namespace rutile::rpc {

// The BatchCommands stream: many requests in a message, answered one by one in any order, as many
// answers in a message as are there when it is sent. Requests of one stream are independent.
class BatchService {
 public:
  // What carries requests out outlives the service, which outlives the server. So do
  // `slow` and `unsupported`, which may be null.
  BatchService(RawService& raw, TxnService& txn, StoreService& store,
               const BatchLimits& limits = {}, SlowRequests* slow = nullptr,
               UnsupportedCalls* unsupported = nullptr)
      : raw_(raw),
        txn_(txn),
        store_(store),
        limits_(limits),
        slow_(slow),
        unsupported_(unsupported),
        quotas_(std::make_shared<BatchQuotas>(limits)) {}

  void Register(Methods* methods);

 private:
  RawService& raw_;
  TxnService& txn_;
  StoreService& store_;
  const BatchLimits limits_;
  SlowRequests* const slow_;
  UnsupportedCalls* const unsupported_;
  const std::shared_ptr<BatchQuotas> quotas_;  // Shared with the commands under way.
};

}  // namespace rutile::rpc
