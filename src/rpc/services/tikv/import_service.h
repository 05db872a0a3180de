#pragma once

#include <memory>
#include <utility>

#include "kv/bulk/imports.h"
#include "rpc/services/methods.h"
#include "rpc/services/request_validation.h"
#include "rpc/services/tikv/duplicate_stream.h"

namespace rutile::rpc {

// The calls of ImportSST with which TiDB builds an index or loads a table; see kv::Imports.
class ImportService {
 public:
  // The references outlive the service, and the service the server.
  ImportService(store::Store& store, Executor& executor, Served served)
      : imports_(std::make_shared<kv::Imports>(store, executor, kv::Imports::Options())),
        served_(std::move(served)),
        duplicates_{.store = store, .served = served_} {}

  void Register(Methods* methods);

 private:
  const std::shared_ptr<kv::Imports> imports_;
  const Served served_;
  const DuplicateStreamParts duplicates_;
};

}  // namespace rutile::rpc
