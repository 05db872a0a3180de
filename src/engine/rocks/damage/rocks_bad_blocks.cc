#include "engine/rocks/damage/rocks_bad_blocks.h"

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <functional>
#include <map>
#include <string_view>
#include <utility>

#include "codec/integers.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

using codec::BlockHandle;

// Each becomes a lost range, which all reads then consult.
constexpr std::size_t kMaxBadRanges = 64;
constexpr std::size_t kMaxIndexBlockBytes = std::size_t{64} << 20;

// Reads an SST one block at a time, so that a failing sector affects only its own block.
class SstBlockReader {
 public:
  using Visitor = std::function<Status(std::string_view key, BlockHandle handle)>;

  Status Open(rocksdb::Env& env, const std::string& path) {
    RUTILE_RETURN_IF_ERROR(FromRocks(env.GetFileSize(path, &size_), path));
    RUTILE_RETURN_IF_ERROR(FromRocks(env.NewRandomAccessFile(path, &file_, {}), path));
    const std::uint64_t tail = std::min<std::uint64_t>(size_, codec::SstFooter::kBytes);
    RUTILE_ASSIGN_OR_RETURN(const std::string bytes, Read(size_ - tail, tail));
    RUTILE_ASSIGN_OR_RETURN(footer_, codec::SstFooter::Parse(bytes));
    return ForEachHandle(footer_.meta_index, /*is_delta_encoded=*/false,
                         [this](std::string_view name, BlockHandle handle) {
                           return name == "rocksdb.properties" ? LoadProperties(handle) : Status();
                         });
  }

  // Visits each data block with a user key that is at least its last, and at most the next's first.
  Status ForEachDataBlock(const Visitor& visit) const {
    constexpr std::uint32_t kPartitionedIndex = 2;
    const std::uint32_t type = Property("rocksdb.block.based.table.index.type").Fixed32();
    if (properties_.empty() || type > kPartitionedIndex) return Malformed();
    const bool is_delta_encoded = Property("rocksdb.index.value.is.delta.encoded").Varint() != 0;
    const std::size_t suffix = Property("rocksdb.index.key.is.user.key").Varint() != 0 ? 0 : 8;
    const auto visit_index = [&](std::string_view /*key*/, BlockHandle index) {
      return ForEachHandle(index, is_delta_encoded, [&](std::string_view key, BlockHandle block) {
        return key.size() < suffix ? Malformed() : visit(key.substr(0, key.size() - suffix), block);
      });
    };
    if (type != kPartitionedIndex) return visit_index({}, footer_.index);
    return ForEachHandle(footer_.index, is_delta_encoded, visit_index);
  }

  // Fails if the read does so for another reason than damage.
  Result<bool> IsIntact(BlockHandle handle) const {
    const Result<std::string> bytes = Read(handle.offset, handle.end() - handle.offset);
    if (!bytes.ok()) {
      return bytes.status().code() == Code::kCorruption ? Result<bool>(false) : bytes.status();
    }
    return codec::HasValidTrailer(footer_.checksum, bytes.value());
  }

  codec::BlockChecksum checksum() const { return footer_.checksum; }

 private:
  static Status Malformed() { return {Code::kCorruption, "the SST is unreadable"}; }

  Result<std::string> Read(std::uint64_t offset, std::uint64_t size) const {
    if (offset > size_ || size > size_ - offset) return Malformed();
    std::string scratch(size, '\0');
    rocksdb::Slice read;
    const rocksdb::Status status = file_->Read(offset, size, &read, scratch.data());
    if (status.ok() && read.size() == size) return read.ToString();
    return status.ok() || IsDamage(status) ? Malformed() : FromRocks(status, "an SST");
  }

  Status ForEachHandle(BlockHandle index, bool is_delta_encoded, const Visitor& visit) const {
    RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                            Read(index.offset, index.end() - index.offset));
    codec::BlockCursor cursor(bytes, footer_.checksum, kMaxIndexBlockBytes);
    RUTILE_RETURN_IF_ERROR(cursor.Load({.size = index.size}));
    for (BlockHandle handle; !cursor.AtEnd();) {
      if (!cursor.NextHandle(is_delta_encoded, &handle)) return Malformed();
      RUTILE_RETURN_IF_ERROR(visit(cursor.key(), handle));
    }
    return {};
  }

  Status LoadProperties(BlockHandle block) {
    RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                            Read(block.offset, block.end() - block.offset));
    codec::BlockCursor cursor(bytes, footer_.checksum, kMaxIndexBlockBytes);
    RUTILE_RETURN_IF_ERROR(cursor.Load({.size = block.size}));
    while (!cursor.AtEnd()) {
      if (!cursor.Next()) return Malformed();
      properties_.emplace(cursor.key(), cursor.value());
    }
    return {};
  }

  codec::Reader Property(const std::string& name) const {
    const auto found = properties_.find(name);
    return codec::Reader(found == properties_.end() ? std::string_view() : found->second);
  }

  std::unique_ptr<rocksdb::RandomAccessFile> file_;
  std::uint64_t size_ = 0;
  codec::SstFooter footer_;
  std::map<std::string, std::string> properties_;
};

// The SST that this thread is rewriting, if any.
struct SstRewrite {
  std::string_view name = {};
  const BadBlocks* blocks = nullptr;
};
SstRewrite& CurrentSstRewrite() {
  static thread_local SstRewrite rewrite;
  return rewrite;
}

// A block of zeros has no restart points, and so no records. Compression type 0 means none.
std::string EmptyBlockFor(BlockHandle handle, codec::BlockChecksum checksum) {
  std::string block(handle.size + 1, '\0');
  codec::PutFixed32(&block, codec::ChecksumOfBlock(checksum, block));
  return block;
}

class BadBlockFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  BadBlockFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, std::string path)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), path_(std::move(path)) {}

  rocksdb::IOStatus Read(std::uint64_t offset, std::size_t size, const rocksdb::IOOptions& options,
                         rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* debug) const override {
    const SstRewrite& rewrite = CurrentSstRewrite();
    if (rewrite.blocks == nullptr || !path_.ends_with(rewrite.name)) {
      return target()->Read(offset, size, options, result, scratch, debug);
    }
    const std::vector<BlockHandle>& bad = rewrite.blocks->handles;
    const std::uint64_t end = offset + size;
    std::uint64_t at = offset;
    while (at < end) {
      const auto next = std::ranges::upper_bound(bad, at, {}, &BlockHandle::end);
      char* const into = scratch + (at - offset);
      if (next != bad.end() && next->offset <= at) {
        at +=
            EmptyBlockFor(*next, rewrite.blocks->checksum).copy(into, end - at, at - next->offset);
        continue;
      }
      const std::uint64_t wanted = (next == bad.end() ? end : std::min(end, next->offset)) - at;
      rocksdb::Slice part;
      rocksdb::IOStatus status = target()->Read(at, wanted, options, &part, into, debug);
      if (!status.ok()) return status;
      if (part.data() != into) part.ToStringView().copy(into, part.size());
      at += part.size();
      if (part.size() < wanted) break;
    }
    *result = rocksdb::Slice(scratch, at - offset);
    return rocksdb::IOStatus::OK();
  }

 private:
  const std::string path_;
};

class BadBlockFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "BadBlockFileSystem"; }

  rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                                        rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewRandomAccessFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<BadBlockFile>(std::move(*file), path);
    return status;
  }
};

}  // namespace

std::optional<BadBlocks> FindBadBlocks(rocksdb::Env& env, const std::string& path,
                                       const KeyRange& keys) {
  SstBlockReader sst;
  if (!sst.Open(env, path).ok()) return std::nullopt;
  BadBlocks bad{.checksum = sst.checksum()};
  std::string previous;
  const Status status =
      sst.ForEachDataBlock([&](std::string_view key, BlockHandle block) -> Status {
        std::string first = std::exchange(previous, std::string(key));
        RUTILE_ASSIGN_OR_RETURN(const bool is_intact, sst.IsIntact(block));
        if (is_intact) return {};
        bad.handles.push_back(block);
        KeyRange range = keys.Intersect({.lower = std::move(first), .upper = previous + '\0'});
        if (!bad.keys.empty() && range.lower <= bad.keys.back().upper) {
          bad.keys.back().upper = std::move(range.upper);
        } else {
          bad.keys.push_back(std::move(range));
        }
        return {};
      });
  if (!status.ok() || bad.keys.empty() || bad.keys.size() > kMaxBadRanges) return std::nullopt;
  return bad;
}

Status RewriteWithout(const RocksColumnFamily& family, const std::string& path, int level,
                      const BadBlocks& blocks) {
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // This selects that of the level.
  options.max_subcompactions = 1;  // The compaction then runs on this thread.
  CurrentSstRewrite() = {.name = std::string_view(path).substr(path.rfind('/')), .blocks = &blocks};
  const rocksdb::Status status = family.db.CompactFiles(options, family.handle, {path}, level);
  CurrentSstRewrite() = {};
  if (IsDamage(status)) return family.ToReadStatus(status);
  // For example, the SST is in use or the disk is full.
  if (!status.ok())
    return {Code::kUnavailable, path + " cannot be rewritten: " + status.ToString()};
  return {};
}

std::shared_ptr<rocksdb::FileSystem> NewBadBlockFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base) {
  return std::make_shared<BadBlockFileSystem>(base);
}

}  // namespace rutile::engine
