#pragma once

#include <utility>

#include "api/common/request_validation.h"
#include "api/tikv/duplicate_stream.h"
#include "kv/bulk/imports.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Returns the variant of a download that has raw pairs in the format of `api_version`.
kv::Imports::Variant RawVariantOf(kvrpcpb::APIVersion api_version);

// Serves the ImportSST calls with which TiDB builds an index or imports a table, client-java loads
// raw pairs, and BR ingests what it has downloaded. kv::Imports does the work. The handlers are
// thread-safe.
class ImportService {
 public:
  // `store` and `imports` outlive the service, which outlives the server.
  ImportService(store::RegionAccess& store, kv::Imports& imports, ServingConfig config)
      : imports_(imports),
        config_(std::move(config)),
        duplicates_{.store = store, .config = config_} {}

  void Register(Methods* methods);

 private:
  kv::Imports& imports_;
  const ServingConfig config_;
  const DuplicateStreamDeps duplicates_;
};

}  // namespace rutile::rpc
