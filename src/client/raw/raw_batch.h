#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/raw/raw_core.h"
#include "client/raw_client.h"

namespace rutile::client {

// Batch operations on raw keys. A batch is split into requests that each go to one region and
// respect the size limits of the options. They are sent sequentially in key order, and a request
// that is rejected as too large is split further. All keys are encoded for requests. Internal to
// this module.

// Writes `pairs`, which must be sorted and have unique keys. An error says which keys were written.
void WriteBatch(const std::shared_ptr<RawCore>& core, std::vector<RawClient::Pair> pairs,
                RawClient::StatusDone done);
// Deletes `keys`, which must be sorted and unique. An error says which keys were deleted.
void DeleteBatch(const std::shared_ptr<RawCore>& core, const std::vector<std::string>& keys,
                 RawClient::StatusDone done);
// Reads `keys`, which must be sorted and unique. Returns the pairs that exist, in order and with
// user keys.
void ReadBatch(const std::shared_ptr<RawCore>& core, std::vector<std::string> keys,
               RawClient::Done<std::vector<RawClient::Pair>> done);

}  // namespace rutile::client
