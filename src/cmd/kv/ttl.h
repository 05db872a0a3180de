#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/status.h"
#include "client/raw_client.h"
#include "cmd/kv/pair_lines.h"

namespace rutile::cmd {

// What is left to the keys of these pairs, as RawClient::GetTimeToLive() has it. No call reads it
// of many keys: many are made at a time.
Result<std::vector<std::optional<std::uint64_t>>> TimesToLive(
    client::RawClient& client, const std::vector<client::RawClient::Pair>& pairs);

// Writes pairs, of several with the same key the last. Those without a time to live go as one
// batch, the others one by one; after an error some may be written.
Status PutTimed(client::RawClient& client, std::vector<TimedPair> pairs);

}  // namespace rutile::cmd
