#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/raw/raw_core.h"
#include "client/raw_client.h"

namespace rutile::client {

// Batches of raw keys, in as many requests as it takes: one after the other, in the order of keys,
// each to one region and no larger than the options have it. One that is refused for its size is
// parted further. Internal to the room; keys are in the form that is sent.

// `pairs` are sorted, each key once. An error says how far it has come.
void WriteBatch(const std::shared_ptr<RawCore>& core, std::vector<RawClient::Pair> pairs,
                RawClient::StatusDone done);
// Likewise.
void DeleteBatch(const std::shared_ptr<RawCore>& core, const std::vector<std::string>& keys,
                 RawClient::StatusDone done);
// Likewise. Hands on those that exist, in the order of `keys`, as their user has them.
void ReadBatch(const std::shared_ptr<RawCore>& core, std::vector<std::string> keys,
               RawClient::Done<std::vector<RawClient::Pair>> done);

}  // namespace rutile::client
