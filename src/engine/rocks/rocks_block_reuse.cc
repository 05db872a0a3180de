#include "engine/rocks/rocks_block_reuse.h"

#include <rocksdb/flush_block_policy.h>
#include <rocksdb/table.h>
#include <zstd.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "codec/integers.h"

namespace rutile::engine {
namespace {

// A larger block holds a value that has not moved to a blob file yet.
constexpr std::size_t kMaxReusedBlockBytes = std::size_t{512} << 10;

BlockReuse*& CurrentBlockReuse() {
  static thread_local BlockReuse* reuse = nullptr;
  return reuse;
}

// A block that begins like a remembered one may grow until the next remembered one begins, so a
// changed record costs one block, and does not shift all that follow.
class FollowingFlushPolicy final : public rocksdb::FlushBlockPolicy {
 public:
  FollowingFlushPolicy(const BlockReuse& reuse, const rocksdb::BlockBasedTableOptions& table,
                       const rocksdb::BlockBuilder& builder)
      : reuse_(reuse),
        normal_(BySize(table.block_size, table, builder)),
        doubled_(BySize(2 * table.block_size, table, builder)) {}

  bool Update(const rocksdb::Slice& key, const rocksdb::Slice& value) override {
    const bool is_boundary = reuse_.BeginsBlock(key.ToStringView());
    const bool is_first = std::exchange(is_first_, false);
    const bool ends_block =
        !is_first && (is_boundary || (is_following_ ? doubled_ : normal_)->Update(key, value));
    if (is_first || ends_block) is_following_ = is_boundary;
    return ends_block;
  }

 private:
  static rocksdb::FlushBlockPolicy* BySize(std::uint64_t bytes,
                                           const rocksdb::BlockBasedTableOptions& table,
                                           const rocksdb::BlockBuilder& builder) {
    return rocksdb::FlushBlockBySizePolicyFactory::NewFlushBlockPolicy(
        bytes, table.block_size_deviation, builder);
  }

  const BlockReuse& reuse_;
  const std::unique_ptr<rocksdb::FlushBlockPolicy> normal_;
  const std::unique_ptr<rocksdb::FlushBlockPolicy> doubled_;
  bool is_first_ = true;
  bool is_following_ = false;  // The current block began like a remembered one.
};

class FollowingFlushPolicyFactory final : public rocksdb::FlushBlockPolicyFactory {
 public:
  explicit FollowingFlushPolicyFactory(const BlockReuse& reuse) : reuse_(reuse) {}

  const char* Name() const override { return "rutile.FollowingFlushPolicy"; }
  rocksdb::FlushBlockPolicy* NewFlushBlockPolicy(
      const rocksdb::BlockBasedTableOptions& table,
      const rocksdb::BlockBuilder& builder) const override {
    return std::make_unique<FollowingFlushPolicy>(reuse_, table, builder).release();
  }

 private:
  const BlockReuse& reuse_;
};

}  // namespace

BlockReuse::Scope::Scope(BlockReuse& reuse) { CurrentBlockReuse() = &reuse; }

BlockReuse::Scope::~Scope() { CurrentBlockReuse() = nullptr; }

std::shared_ptr<rocksdb::FlushBlockPolicyFactory> BlockReuse::NewFlushPolicyFactory() const {
  return std::make_shared<FollowingFlushPolicyFactory>(*this);
}

void BlockReuse::Remember(std::string_view plain, std::string_view compressed) {
  if (plain.size() > kMaxReusedBlockBytes) return;
  Block& block = blocks_[std::exchange(oldest_, (oldest_ + 1) % blocks_.size())];
  block.plain = plain;
  block.compressed = compressed;
  // An entry begins with the lengths of the key's shared prefix, of its rest, and of the value.
  codec::Reader entry(block.plain);
  entry.Varint();
  const std::uint64_t key_bytes = entry.Varint();
  entry.Varint();
  block.first_key = entry.Raw(key_bytes);
}

std::optional<std::string_view> BlockReuse::Find(std::string_view plain) const {
  const auto* const found = std::ranges::find(blocks_, plain, &Block::plain);
  if (plain.empty() || found == blocks_.end()) return std::nullopt;
  return found->compressed;
}

bool BlockReuse::BeginsBlock(std::string_view key) const {
  return std::ranges::find(blocks_, key, &Block::first_key) != blocks_.end();
}

#if defined(RUTILE_WRAPS_ZSTD)
namespace {

// Writes the remembered compressed form of `in`, if there is one, and returns its size.
std::optional<std::size_t> ReuseBlock(void* out, std::size_t capacity, const void* in,
                                      std::size_t size) {
  const BlockReuse* reuse = CurrentBlockReuse();
  if (reuse == nullptr) return std::nullopt;
  const std::optional<std::string_view> known = reuse->Find({static_cast<const char*>(in), size});
  if (!known || known->size() > capacity) return std::nullopt;
  return known->copy(static_cast<char*>(out), capacity);
}

// `result` is what the decompression of `in` into `out` has returned.
void RememberBlock(const void* out, std::size_t result, const void* in, std::size_t size) {
  BlockReuse* reuse = CurrentBlockReuse();
  if (reuse == nullptr || ZSTD_isError(result) != 0) return;
  reuse->Remember({static_cast<const char*>(out), result}, {static_cast<const char*>(in), size});
}

}  // namespace

// RocksDB 7 calls these two functions.
decltype(ZSTD_compress_usingDict) RealCompressUsingDict __asm__("__real_ZSTD_compress_usingDict");
decltype(ZSTD_compress_usingDict) CompressUsingDict __asm__("__wrap_ZSTD_compress_usingDict");
decltype(ZSTD_decompress_usingDict) RealDecompressUsingDict __asm__(
    "__real_ZSTD_decompress_usingDict");
decltype(ZSTD_decompress_usingDict) DecompressUsingDict __asm__("__wrap_ZSTD_decompress_usingDict");

std::size_t CompressUsingDict(ZSTD_CCtx* context, void* out, std::size_t capacity, const void* in,
                              std::size_t size, const void* dictionary, std::size_t dictionary_size,
                              int level) {
  if (dictionary_size == 0) {
    if (const auto reused = ReuseBlock(out, capacity, in, size)) return *reused;
  }
  return RealCompressUsingDict(context, out, capacity, in, size, dictionary, dictionary_size,
                               level);
}

std::size_t DecompressUsingDict(ZSTD_DCtx* context, void* out, std::size_t capacity, const void* in,
                                std::size_t size, const void* dictionary,
                                std::size_t dictionary_size) {
  const std::size_t result =
      RealDecompressUsingDict(context, out, capacity, in, size, dictionary, dictionary_size);
  if (dictionary_size == 0) RememberBlock(out, result, in, size);
  return result;
}

// RocksDB 11 calls these two instead.
decltype(ZSTD_compress2) RealCompress2 __asm__("__real_ZSTD_compress2");
decltype(ZSTD_compress2) Compress2 __asm__("__wrap_ZSTD_compress2");
decltype(ZSTD_decompressDCtx) RealDecompressDCtx __asm__("__real_ZSTD_decompressDCtx");
decltype(ZSTD_decompressDCtx) DecompressDCtx __asm__("__wrap_ZSTD_decompressDCtx");

std::size_t Compress2(ZSTD_CCtx* context, void* out, std::size_t capacity, const void* in,
                      std::size_t size) {
  if (const auto reused = ReuseBlock(out, capacity, in, size)) return *reused;
  return RealCompress2(context, out, capacity, in, size);
}

std::size_t DecompressDCtx(ZSTD_DCtx* context, void* out, std::size_t capacity, const void* in,
                           std::size_t size) {
  const std::size_t result = RealDecompressDCtx(context, out, capacity, in, size);
  RememberBlock(out, result, in, size);
  return result;
}
#endif

}  // namespace rutile::engine
