#pragma once

#include <functional>

#include "api/tikv/batch_limits.h"
#include "api/tikv/raw_service.h"
#include "api/tikv/store_service.h"
#include "api/txn/txn_service.h"
#include "base/idle_memory.h"
#include "env/env.h"
#include "rpc/dispatch/call_metrics.h"
#include "rpc/dispatch/methods.h"
#include "rpc/dispatch/slow_requests.h"
#include "rpc/dispatch/unsupported_calls.h"

namespace rutile::rpc {

// All that this refers to outlives the server. The pointers may be null.
struct BatchDeps {
  RawService& raw;
  TxnService& txn;
  StoreService& store;
  BatchLimits limits = {};
  SlowRequests* slow = nullptr;
  UnsupportedCalls* unsupported = nullptr;
  CallMetrics* calls = nullptr;       // It requires `slow`, which times the commands.
  IdleMemory* idle_memory = nullptr;  // It covers unread responses beyond `limits`.
  // Returns a pool that has idle CPUs, or null. It starts most commands of large messages, so that
  // a client can use more threads than it has connections.
  std::function<TaskPool*()> idle_pool = {};
};

// Serves the BatchCommands stream. A message carries many independent requests, which are answered
// in any order. Each response message carries all responses that are ready when it is sent. Streams
// run concurrently and share the node's memory quotas.
void RegisterBatchService(const BatchDeps& deps, Methods* methods);

}  // namespace rutile::rpc
