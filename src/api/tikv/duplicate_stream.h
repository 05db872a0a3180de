#pragma once

#include <memory>

#include "api/common/request_validation.h"
#include "base/quota.h"
#include "kv/bulk/duplicate_scan.h"
#include "store/region_access.h"
#include "transport/stream.h"

namespace rutile::rpc {

inline constexpr std::size_t kDefaultUnsentDuplicateBytes = std::size_t{128} << 20;

// The dependencies that all DuplicateDetect streams of a node share.
struct DuplicateStreamDeps {
  store::RegionAccess& store;  // It outlives the streams.
  ServingConfig config = {};
  // Counts the pages that clients have not read yet. A page that does not fit ends its stream with
  // ServerIsBusy.
  std::shared_ptr<MemoryQuota> unsent = std::make_shared<MemoryQuota>(kDefaultUnsentDuplicateBytes);
  kv::DuplicateScan::Limits limits = {};
};

// Returns the handler of one ImportSST/DuplicateDetect call: one request, answered with a stream of
// pages. The next page is read only after the previous one was written to the connection.
std::unique_ptr<transport::StreamHandler> NewDuplicateStream(
    const DuplicateStreamDeps& deps, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
