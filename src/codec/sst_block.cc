#include "codec/sst_block.h"

#define XXH_INLINE_ALL
#include <fmt/core.h>
#include <lz4.h>
#include <snappy.h>
#include <xxhash.h>

#include <bit>

#include "codec/crc32c.h"
#include "codec/zstd_frames.h"

namespace rutile::codec {
namespace {

// These are RocksDB's numbers for the compression types that TiKV can write.
constexpr std::uint8_t kUncompressedBlock = 0;
constexpr std::uint8_t kSnappyBlock = 1;
constexpr std::uint8_t kLz4Block = 4;
constexpr std::uint8_t kZstdBlock = 7;

// Returns a block without its restart points and its hash index, or kCorruption.
Result<std::string_view> EntriesOfBlock(std::string_view block) {
  constexpr std::uint32_t kHasHashIndex = std::uint32_t{1} << 31;
  const auto malformed = [] { return Status(Code::kCorruption, "malformed restart points"); };
  if (block.size() < 4) return malformed();
  const std::uint32_t footer = DecodeFixed32(&block[block.size() - 4]);
  std::uint64_t tail = 4 + std::uint64_t{4} * (footer & ~kHasHashIndex);
  if ((footer & kHasHashIndex) != 0) {
    // The hash index has one byte per bucket, followed by their number in two bytes.
    if (block.size() < 6) return malformed();
    tail += 2 + (DecodeFixed32(&block[block.size() - 6]) & 0xffff);
  }
  if (tail > block.size()) return malformed();
  return block.substr(0, block.size() - tail);
}

}  // namespace

Result<SstFooter> SstFooter::Parse(std::string_view file) {
  constexpr std::uint64_t kBlockBasedTableMagic = 0x88e2'41b7'85f4'cff7;
  const auto unsupported = [](const std::string& what) {
    return Status(Code::kCorruption,
                  "the SST has " + what + ", so it is corrupt or not a file of a backup");
  };
  if (file.empty()) return Status(Code::kCorruption, "the file is empty, so it is not an SST");
  if (file.size() < kBytes || DecodeFixed64(&file[file.size() - 8]) != kBlockBasedTableMagic) {
    return Status(Code::kCorruption,
                  fmt::format("the file's {} bytes do not end with an SST footer: it is truncated, "
                              "is not an SST, or needs another encryption method or key",
                              file.size()));
  }
  const std::uint32_t version = DecodeFixed32(&file[file.size() - 12]);
  if (version < 2 || version > 5) return unsupported(fmt::format("format version {}", version));
  Reader reader(file.substr(file.size() - kBytes));
  const std::uint8_t type = reader.Fixed8();
  const SstFooter footer{.checksum = static_cast<BlockChecksum>(type),
                         .meta_index = BlockHandle::Read(&reader),
                         .index = BlockHandle::Read(&reader)};
  if (!reader.ok()) return Status(Code::kCorruption, "the SST's footer is malformed");
  if (footer.checksum < BlockChecksum::kCrc32c || footer.checksum > BlockChecksum::kXxh3) {
    return unsupported(fmt::format("checksum type {}", type));
  }
  return footer;
}

std::uint32_t ChecksumOfBlock(BlockChecksum checksum, std::string_view bytes) {
  constexpr std::uint32_t kCrcMask = 0xa282'ead8;
  constexpr std::uint32_t kTypeMultiplier = 0x6b90'83d9;
  switch (checksum) {
    case BlockChecksum::kCrc32c: return std::rotr(Crc32c(bytes), 15) + kCrcMask;
    case BlockChecksum::kXxHash: return XXH32(bytes.data(), bytes.size(), 0);
    case BlockChecksum::kXxHash64:
      return static_cast<std::uint32_t>(XXH64(bytes.data(), bytes.size(), 0));
    case BlockChecksum::kXxh3: break;
  }
  return static_cast<std::uint32_t>(XXH3_64bits(bytes.data(), bytes.size() - 1)) ^
         (static_cast<std::uint8_t>(bytes.back()) * kTypeMultiplier);
}

bool HasValidTrailer(BlockChecksum checksum, std::string_view bytes) {
  const std::size_t checked = bytes.size() - 4;
  return ChecksumOfBlock(checksum, bytes.substr(0, checked)) == DecodeFixed32(&bytes[checked]);
}

Status BlockCursor::Load(BlockHandle handle) {
  entries_ = {};
  Rewind();
  const auto corrupt = [&](std::string_view why) {
    return Status(Code::kCorruption,
                  fmt::format("cannot read the SST's block at offset {}: {}", handle.offset, why));
  };
  if (handle.offset > file_.size() || handle.size > file_.size() || handle.end() > file_.size()) {
    return corrupt("it extends beyond the end of the file");
  }
  const std::string_view checked = file_.substr(handle.offset, handle.size + 1);
  if (!HasValidTrailer(checksum_, file_.substr(handle.offset, handle.end() - handle.offset))) {
    return corrupt("checksum mismatch");
  }
  Result<std::string_view> block =
      Decompress(static_cast<std::uint8_t>(checked.back()), checked.substr(0, handle.size));
  if (block.ok()) block = EntriesOfBlock(block.value());
  if (!block.ok()) return corrupt(block.status().message());
  entries_ = block.value();
  Rewind();
  return {};
}

Result<std::string_view> BlockCursor::Decompress(std::uint8_t type, std::string_view stored) {
  if (type != kUncompressedBlock && type != kSnappyBlock && type != kLz4Block &&
      type != kZstdBlock) {
    return Status(
        Code::kCorruption,
        fmt::format("compression type {} is not supported; use LZ4, Snappy or ZSTD", type));
  }
  // A compressed block begins with its uncompressed size. Snappy's own header has the same form.
  Reader reader(stored);
  const std::uint64_t size = type == kUncompressedBlock ? stored.size() : reader.Varint();
  if (size > max_block_bytes_ || stored.size() > max_block_bytes_) {
    return Status(Code::kCorruption,
                  fmt::format("it exceeds the limit of {} bytes", max_block_bytes_));
  }
  if (type == kUncompressedBlock) return stored;
  // Growing in place would copy the old block and could double the capacity.
  if (buffer_.size() < size) buffer_ = std::string(size, '\0');
  const std::string_view payload = reader.rest();
  bool ok = reader.ok();
  if (type == kSnappyBlock) {
    std::size_t snappy_size = 0;
    ok = ok && snappy::GetUncompressedLength(stored.data(), stored.size(), &snappy_size) &&
         snappy_size == size && snappy::RawUncompress(stored.data(), stored.size(), buffer_.data());
  } else if (type == kLz4Block) {
    const int expected = static_cast<int>(size);
    ok = ok && ::LZ4_decompress_safe(payload.data(), buffer_.data(),
                                     static_cast<int>(payload.size()), expected) == expected;
  } else {
    ok = ok && DecompressZstd(payload, {buffer_.data(), size});
  }
  if (!ok) return Status(Code::kCorruption, "decompression failed");
  return std::string_view(buffer_.data(), size);
}

void BlockCursor::Rewind() {
  rest_ = entries_;
  key_.clear();
  value_ = {};
}

bool BlockCursor::UpdateKey(std::uint64_t shared, std::string_view suffix) {
  if (shared > key_.size() || shared + suffix.size() > kMaxKeyBytes) return false;
  key_.resize(shared);
  key_.append(suffix);
  return true;
}

bool BlockCursor::Next() {
  Reader reader(rest_);
  const std::uint64_t shared = reader.Varint();
  const std::uint64_t suffix_size = reader.Varint();
  const std::uint64_t value_size = reader.Varint();
  const std::string_view suffix = reader.Raw(suffix_size);
  value_ = reader.Raw(value_size);
  rest_ = reader.rest();
  return reader.ok() && UpdateKey(shared, suffix);
}

bool BlockCursor::NextHandle(bool is_delta_encoded, BlockHandle* handle) {
  if (!is_delta_encoded) {
    if (!Next()) return false;
    Reader reader(value_);
    *handle = BlockHandle::Read(&reader);
    return reader.Done();
  }
  Reader reader(rest_);
  const std::uint64_t shared = reader.Varint();
  const std::string_view suffix = reader.Bytes();
  if (shared == 0) {
    *handle = BlockHandle::Read(&reader);
  } else {
    const std::uint64_t zigzag = reader.Varint();
    *handle = {.offset = handle->end(), .size = handle->size + ((zigzag >> 1) ^ -(zigzag & 1))};
  }
  rest_ = reader.rest();
  return reader.ok() && UpdateKey(shared, suffix);
}

}  // namespace rutile::codec
