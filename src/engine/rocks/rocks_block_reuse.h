#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace rocksdb {
class FlushBlockPolicyFactory;
}

namespace rutile::engine {

// Spares a thread that copies records into a new SST the compression of blocks that it has just
// decompressed. Most blocks of the bottommost level come out of such a copy unchanged, and
// Zstandard would otherwise take half of its time.
//
// RocksDB has no interface for this, so the linker redirects its calls of Zstandard; see
// CMakeLists.txt. A compressed block is reused only for exactly the bytes that it decompressed to,
// so the result is right whatever was read. Where the calls are not redirected, as with a shared
// RocksDB, every block is compressed.
//
// Not thread-safe.
class BlockReuse {
 public:
  // While a scope exists, the blocks that its thread decompresses and compresses pass through
  // `reuse`. The thread must not compress with a dictionary. Scopes do not nest.
  class Scope {
   public:
    explicit Scope(BlockReuse& reuse);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;
  };

  // Returns a policy that ends the new SST's blocks where the remembered ones end. This object must
  // outlive the SST's writer.
  std::shared_ptr<rocksdb::FlushBlockPolicyFactory> NewFlushPolicyFactory() const;

  // Remembers a block in place of the oldest one.
  void Remember(std::string_view plain, std::string_view compressed);
  // Returns the compressed form of a remembered block. It is valid until the next Remember().
  std::optional<std::string_view> Find(std::string_view plain) const;
  // Returns whether a remembered block begins with this internal key.
  bool BeginsBlock(std::string_view key) const;

 private:
  struct Block {
    std::string plain = {};
    std::string compressed = {};
    std::string_view first_key = {};  // It points into `plain`.
  };

  // The writer is at least one block behind the reader, which also decompresses indexes and the
  // blocks of other levels.
  std::array<Block, 6> blocks_;
  std::size_t oldest_ = 0;
};

}  // namespace rutile::engine
