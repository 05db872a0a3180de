#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "codec/pair_list.h"

namespace rutile::kv {

// Says how the pairs of an import are stored. The values are part of an import's digest.
enum class ImportKind : std::uint8_t {
  kTransactional = 1,  // A pair's time is its commit timestamp.
  kRaw = 2,            // A pair's time is its expiry. There are no deletions.
  kEncodedRaw = 3,     // Like kRaw, with the memcomparable keys of API V2.
  kRecords = 4,        // There are no pairs. The import consists of finished engine records.
};

// An SST cannot delete a key, so an import deletes a raw key by storing an empty value with this
// expiry, which has long passed.
inline constexpr std::uint64_t kExpiryOfDeletedKey = 1;

// The engine records of one imported pair. All have the same key.
struct ImportRecords {
  std::string key = {};
  std::optional<std::string> default_value = {};
  std::optional<std::string> write_value = {};
};

// Returns kInvalidArgument if an import of this kind cannot contain `pair`.
Status CheckImportedPair(ImportKind kind, const pairs::Pair& pair);

// A transactional pair is stored as if a transaction had started and committed at its timestamp.
ImportRecords RecordsOf(ImportKind kind, const pairs::Pair& pair);

}  // namespace rutile::kv
