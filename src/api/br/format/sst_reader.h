#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/entry_limits.h"
#include "base/status.h"
#include "codec/sst_block.h"

namespace rutile::br {

// Iterates forward over an SST that TiKV or SstWriter wrote. See docs/internals/formats/br.md.
//
// The file is untrusted, so this class parses it without RocksDB, which asserts on some malformed
// files and allocates whatever size a block claims. It verifies each block's checksum when it reads
// the block, and holds only the index and one data block uncompressed. The pairs can be much larger
// than the file, so a caller must bound what it keeps.
//
// Keys are as stored, with TiKV's prefix 'z'. Each key is greater than the one before it.
//
// Not thread-safe.
class SstReader {
 public:
  // These bound the uncompressed size of a data block, and of the index or the properties.
  static constexpr std::size_t kMaxBlockBytes = kMessageCeilingBytes;
  static constexpr std::size_t kMaxMetaBlockBytes = std::size_t{32} << 20;
  static constexpr std::size_t kMaxKeyBytes = codec::BlockCursor::kMaxKeyBytes;

  // Returns a reader that is not positioned yet. `file` must outlive it. Returns kCorruption if the
  // file is empty, truncated, corrupt, still encrypted, or has something that no backup has.
  static Result<std::unique_ptr<SstReader>> Open(std::string_view file);

  virtual ~SstReader() = default;

  // Moves to the first pair whose key is at least `key`.
  virtual void Seek(std::string_view key) = 0;
  void SeekToFirst() { Seek({}); }
  // REQUIRES: Valid().
  virtual void Next() = 0;
  // Returns false at the end and after an error. Check status() to tell them apart.
  virtual bool Valid() const = 0;
  // The results are valid until the reader moves. REQUIRES: Valid().
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // Returns the first error, which is kCorruption and permanent.
  virtual Status status() const = 0;

  // Returns a table property, such as "tikv.num_rows", or an empty string if the file lacks it.
  virtual std::string_view Property(std::string_view name) const = 0;
};

}  // namespace rutile::br
