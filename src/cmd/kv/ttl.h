#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/status.h"
#include "client/raw_client.h"
#include "transfer/formats/pair_reader.h"

namespace rutile::cmd {

// Returns the remaining TTL of each pair's key, as RawClient::GetTimeToLive() reports it. There is
// no batch RPC for TTLs, so this makes many single calls concurrently.
Result<std::vector<std::optional<std::uint64_t>>> FetchTtls(
    client::RawClient& client, const std::vector<client::RawClient::Pair>& pairs);

// Writes `pairs`. If a key occurs several times, the last pair wins. Pairs without a TTL are
// written as one batch and the others individually, so some may have been written after an error.
Status PutPairsWithTtl(client::RawClient& client, std::vector<PairWithTtl> pairs);

}  // namespace rutile::cmd
