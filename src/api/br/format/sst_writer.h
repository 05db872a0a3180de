#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::br {

enum class SstCompression : std::uint8_t { kNone, kLz4, kSnappy, kZstd };

// What an SST holds. It determines the table properties that TiKV expects.
enum class SstContent : std::uint8_t {
  kDefault,  // The long values of transactions, or raw pairs in API V1.
  kWrite,    // Write records in TiKV's encoding.
  kRawV1Ttl,
  kRawV2,
};

struct SstOptions {
  SstContent content = SstContent::kDefault;
  SstCompression compression = SstCompression::kZstd;
  int compression_level = 0;  // Zero selects the default. Only ZSTD has levels.
};

// Builds an SST in memory, in the form that TiKV ingests unchanged. See
// docs/internals/formats/br.md.
//
// Not thread-safe.
class SstWriter {
 public:
  static Result<std::unique_ptr<SstWriter>> Create(const SstOptions& options);

  virtual ~SstWriter() = default;

  // Adds a pair. `key` includes the prefix 'z', and `value` is in TiKV's encoding. Returns
  // kInvalidArgument unless the key is greater than the previous one.
  virtual Status Put(std::string_view key, std::string_view value) = 0;
  // Returns the file. Call it at most once. An SST cannot be empty, so it fails if count() is zero.
  virtual Result<std::string> Finish() = 0;

  // Returns the number of pairs added.
  virtual std::uint64_t count() const = 0;
  // Returns the size of the file so far, after compression and without the unfinished block.
  virtual std::uint64_t file_bytes() const = 0;
};

}  // namespace rutile::br
