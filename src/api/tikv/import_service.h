#pragma once

#include <cstddef>

#include "api/common/request_validation.h"
#include "api/tikv/duplicate_stream.h"
#include "kv/bulk/imports.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Returns the variant of a download that has raw pairs in the format of `api_version`.
kv::Imports::Variant RawVariantOf(kvrpcpb::APIVersion api_version);

// Registers the ImportSST calls with which TiDB builds an index or imports a table, client-java
// loads raw pairs, and BR ingests what it has downloaded. kv::Imports does the work. `store` and
// `imports` outlive the server. `unsent_bytes` limits the unread results of DuplicateDetect.
void RegisterImportService(store::RegionAccess& store, kv::Imports& imports,
                           const ServingConfig& config, Methods* methods,
                           std::size_t unsent_bytes = kDefaultUnsentDuplicateBytes);

// Returns the status that ends a Write or RawWrite stream. TiDB retries RESOURCE_EXHAUSTED, but is
// meant to stop at a full disk.
Status ToWriteStreamStatus(Status status);

}  // namespace rutile::rpc
