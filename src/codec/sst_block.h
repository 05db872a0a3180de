#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "codec/integers.h"

namespace rutile::codec {

// The blocks of RocksDB's block-based table format. All input is untrusted.

// The position of a block in its file. `size` excludes the trailer.
struct BlockHandle {
  // The trailer holds the compression type and the checksum.
  static constexpr std::size_t kTrailerBytes = 5;

  std::uint64_t offset = 0;
  std::uint64_t size = 0;

  static BlockHandle Read(Reader* reader) { return {reader->Varint(), reader->Varint()}; }
  std::uint64_t end() const { return offset + size + kTrailerBytes; }
};

// The values are those of the first byte of the footer.
enum class BlockChecksum : std::uint8_t { kCrc32c = 1, kXxHash = 2, kXxHash64 = 3, kXxh3 = 4 };

struct SstFooter {
  static constexpr std::size_t kBytes = 53;

  // `file` needs to hold only the end of the SST. Returns kCorruption if that is not a footer.
  static Result<SstFooter> Parse(std::string_view file);

  BlockChecksum checksum = BlockChecksum::kCrc32c;
  BlockHandle meta_index = {};
  BlockHandle index = {};
};

// `bytes` is a stored block followed by its compression type.
std::uint32_t ChecksumOfBlock(BlockChecksum checksum, std::string_view bytes);
// `bytes` is a stored block followed by its trailer.
bool HasValidTrailer(BlockChecksum checksum, std::string_view bytes);

// Holds one block at a time and iterates forward over its entries. It ignores the restart points,
// which only speed up seeks. Not thread-safe.
class BlockCursor {
 public:
  static constexpr std::size_t kMaxKeyBytes = std::size_t{64} << 10;

  BlockCursor(std::string_view file, BlockChecksum checksum, std::size_t max_block_bytes)
      : file_(file), checksum_(checksum), max_block_bytes_(max_block_bytes) {}
  BlockCursor(const BlockCursor&) = delete;
  BlockCursor& operator=(const BlockCursor&) = delete;

  // Verifies and decompresses a block, and moves before its first entry. Returns kCorruption if it
  // cannot, and then has no entries.
  Status Load(BlockHandle handle);
  // Moves before the first entry.
  void Rewind();
  // Discards the remaining entries.
  void SkipToEnd() { rest_ = {}; }
  bool AtEnd() const { return rest_.empty(); }

  // Moves to the next entry, or returns false if it is malformed. REQUIRES: !AtEnd().
  bool Next();
  // Like Next(), but for an index block, whose values are handles. `handle` must hold the previous
  // entry's handle, because a delta-encoded entry has only the difference in size.
  bool NextHandle(bool is_delta_encoded, BlockHandle* handle);

  std::string_view key() const { return key_; }
  // The result is valid until the next Load().
  std::string_view value() const { return value_; }

 private:
  Result<std::string_view> Decompress(std::uint8_t type, std::string_view stored);
  // Replaces all but the first `shared` bytes of the key by `suffix`.
  bool UpdateKey(std::uint64_t shared, std::string_view suffix);

  const std::string_view file_;
  const BlockChecksum checksum_;
  const std::size_t max_block_bytes_;
  std::string buffer_;        // It holds a block that was compressed, and never shrinks.
  std::string_view entries_;  // It points into `file_` or `buffer_`.
  std::string_view rest_;     // The entries after the current one.
  std::string key_;
  std::string_view value_;
};

}  // namespace rutile::codec
