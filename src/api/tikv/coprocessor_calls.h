#pragma once

#include <memory>

#include "api/common/request_validation.h"
#include "base/idle_memory.h"
#include "base/quota.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/txn/txn_kv.h"
#include "proto/coprocessor.pb.h"

namespace rutile::rpc {

class CoprocessorMetrics;

// The dependencies of HandleCoprocessorRequest(). The referenced objects outlive all requests.
struct CoprocessorDeps {
  kv::TxnKv& txn;
  const ServingConfig& config;
  const Clock& clock;
  // All queries of the node reserve their memory here, until their responses are handed over.
  std::shared_ptr<MemoryQuota> memory;
  IdleMemory* idle_memory = nullptr;  // If it is set, main tasks borrow what `memory` lacks.
  // Seeds the random numbers of the request's queries. It differs from request to request.
  std::uint64_t seed = 0;
  CoprocessorMetrics* metrics = nullptr;  // It may be null.
};

// Runs a coprocessor request as a transactional read of its region, and of the region of each
// batched task, in the store's read pool. `request` is used only during the call. `response`
// is filled later, and then `done` runs, on any thread.
//
// A task that could never fit into memory fails with an error. One that does not fit because
// of other queries gets ServerIsBusy.
void HandleCoprocessorRequest(const CoprocessorDeps& deps, const store::RequestContext& context,
                              const coprocessor::Request& request, coprocessor::Response* response,
                              UniqueFunction<void()> done);

}  // namespace rutile::rpc
