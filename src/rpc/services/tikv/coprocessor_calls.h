#pragma once

#include <memory>

#include "base/quota.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/txn/txn_kv.h"
#include "proto/coprocessor.pb.h"
#include "rpc/services/request_validation.h"

namespace rutile::rpc {

struct CoprocessorParts {
  kv::TxnKv& txn;
  const Served& served;
  const Clock& clock;
  // All queries of the node reserve their memory here, until their responses are handed over.
  std::shared_ptr<MemoryQuota> memory;
};

// Runs a request as a transactional read of its region, and of each further one that it names, on
// the store's executors for queries. Takes the request apart during the call; fills `response`
// later and then runs `done`, on any thread.
//
// A task that could never fit into `parts.memory` fails with an error. One that does not fit beside
// the others gets ServerIsBusy.
void AnswerCoprocessor(const CoprocessorParts& parts, const coprocessor::Request& request,
                       coprocessor::Response* response, UniqueFunction<void()> done);

}  // namespace rutile::rpc
