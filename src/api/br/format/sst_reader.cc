#include "api/br/format/sst_reader.h"

#include <fmt/core.h>

#include <optional>
#include <string>
#include <utility>

#include "codec/integers.h"
#include "codec/sst_block.h"

namespace rutile::br {
namespace {

using codec::BlockChecksum;
using codec::BlockCursor;
using codec::BlockHandle;
using codec::SstFooter;

// RocksDB appends the record's type and a sequence number to each key.
constexpr std::size_t kInternalSuffixBytes = 8;
constexpr char kPutRecordType = 1;

Status MalformedSst(std::string_view what) {
  return Status(Code::kCorruption, fmt::format("the SST's {} is malformed", what));
}

Status UnsupportedSst(std::string_view what) {
  return Status(Code::kCorruption,
                fmt::format("the SST has {}, so it is corrupt or not a file of a backup", what));
}

// Returns the position of the properties, unless the file has a block that changes the meaning of
// its data blocks. Filters do not, so they are never read.
Result<BlockHandle> FindSstProperties(std::string_view file, const SstFooter& footer) {
  BlockCursor meta_index(file, footer.checksum, SstReader::kMaxMetaBlockBytes);
  RUTILE_RETURN_IF_ERROR(meta_index.Load(footer.meta_index));
  std::optional<BlockHandle> properties;
  for (BlockHandle handle; !meta_index.AtEnd();) {
    if (!meta_index.NextHandle(false, &handle)) return MalformedSst("meta index");
    const std::string_view name = meta_index.key();
    if (name == "rocksdb.range_del") return UnsupportedSst("range tombstones");
    if (name == "rocksdb.compression_dict") return UnsupportedSst("a compression dictionary");
    if (name == "rocksdb.properties") properties = handle;
  }
  if (!properties) return UnsupportedSst("no properties");
  return *properties;
}

class BlockBasedSstReader final : public SstReader {
 public:
  BlockBasedSstReader(std::string_view file, BlockChecksum checksum)
      : properties_(file, checksum, kMaxMetaBlockBytes),
        index_(file, checksum, kMaxMetaBlockBytes),
        data_(file, checksum, kMaxBlockBytes) {}

  Status Load(BlockHandle properties, BlockHandle index) {
    RUTILE_RETURN_IF_ERROR(properties_.Load(properties));
    while (!properties_.AtEnd()) {
      if (!properties_.Next()) return MalformedSst("properties block");
    }
    if (Property("rocksdb.comparator") != "leveldb.BytewiseComparator") {
      return UnsupportedSst("a key order other than bytewise");
    }
    if (Number("rocksdb.deleted.keys") != 0) return UnsupportedSst("deletions");
    if (Number("rocksdb.merge.operands") != 0) return UnsupportedSst("merge operands");
    // Types 0 and 1 have the same index block.
    if (codec::Reader(Property("rocksdb.block.based.table.index.type")).Fixed32() > 1) {
      return UnsupportedSst("a partitioned index or one with first keys");
    }
    index_suffix_bytes_ = Number("rocksdb.index.key.is.user.key") != 0 ? 0 : kInternalSuffixBytes;
    is_index_delta_encoded_ = Number("rocksdb.index.value.is.delta.encoded") != 0;
    return index_.Load(index);
  }

  void Seek(std::string_view target) override {
    is_valid_ = false;
    if (!status_.ok()) return;
    index_.Rewind();
    data_.SkipToEnd();
    min_next_offset_ = 0;
    // An index key is at least the last key of its block, and less than the next block's first.
    do {
      if (!NextIndexEntry()) return;
    } while (index_.key().substr(0, index_.key().size() - index_suffix_bytes_) < target);
    status_ = data_.Load(handle_);
    if (!status_.ok()) return;
    do {
      Next();
    } while (is_valid_ && key() < target);
  }

  void Next() override {
    const bool has_previous = std::exchange(is_valid_, false);
    if (has_previous) previous_key_.assign(key());
    while (data_.AtEnd()) {
      if (!status_.ok() || !NextIndexEntry()) return;
      status_ = data_.Load(handle_);
    }
    if (!data_.Next() || data_.key().size() < kInternalSuffixBytes) {
      status_ = MalformedSst(fmt::format("block at offset {}", handle_.offset));
    } else if (data_.key()[key().size()] != kPutRecordType) {
      status_ = UnsupportedSst("a record that is not a put");
    } else if (has_previous && key() <= previous_key_) {
      status_ = UnsupportedSst("keys that repeat or are out of order");
    } else {
      is_valid_ = true;
    }
  }

  bool Valid() const override { return is_valid_; }
  std::string_view key() const override {
    return data_.key().substr(0, data_.key().size() - kInternalSuffixBytes);
  }
  std::string_view value() const override { return data_.value(); }
  Status status() const override { return status_; }

  std::string_view Property(std::string_view name) const override {
    for (properties_.Rewind(); !properties_.AtEnd() && properties_.Next();) {
      if (properties_.key() == name) return properties_.value();
    }
    return {};
  }

 private:
  std::uint64_t Number(std::string_view name) const {
    return codec::Reader(Property(name)).Varint();
  }

  // Moves `handle_` to the next data block. Returns false at the end and after an error.
  bool NextIndexEntry() {
    if (index_.AtEnd()) return false;
    if (!index_.NextHandle(is_index_delta_encoded_, &handle_) ||
        index_.key().size() < index_suffix_bytes_ || handle_.offset < min_next_offset_) {
      status_ = MalformedSst("index");
      return false;
    }
    min_next_offset_ = handle_.end();
    return true;
  }

  mutable BlockCursor properties_;  // Each look-up scans it.
  BlockCursor index_;
  BlockCursor data_;
  std::size_t index_suffix_bytes_ = 0;
  bool is_index_delta_encoded_ = false;
  BlockHandle handle_;  // The block of the current index entry.
  // Blocks must not overlap, so that a scan reads each byte of the file at most once.
  std::uint64_t min_next_offset_ = 0;
  std::string previous_key_;
  bool is_valid_ = false;
  Status status_;
};

}  // namespace

Result<std::unique_ptr<SstReader>> SstReader::Open(std::string_view file) {
  RUTILE_ASSIGN_OR_RETURN(const SstFooter footer, SstFooter::Parse(file));
  RUTILE_ASSIGN_OR_RETURN(const BlockHandle properties, FindSstProperties(file, footer));
  auto reader = std::make_unique<BlockBasedSstReader>(file, footer.checksum);
  RUTILE_RETURN_IF_ERROR(reader->Load(properties, footer.index));
  return std::unique_ptr<SstReader>(std::move(reader));
}

}  // namespace rutile::br
