#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/time.h"
#include "client/routing/page_size.h"

namespace rutile::copy {

// The remaining TTL of a raw key, which a store measured between `asked` and `answered`. Using
// local times makes the copy independent of the two clusters' clocks.
struct Ttl {
  std::uint64_t seconds = 0;  // Zero means that the key never expires.
  Instant asked = {};
  Instant answered = {};
};

struct Pair {
  std::string key = {};
  std::string value = {};
  Ttl ttl = {};
};

// The first pairs of a range, in order. It may be empty although the range has more.
struct Page {
  std::vector<Pair> pairs = {};
  std::optional<std::string> next = {};  // Where the rest of the range starts, if there is a rest.
};

// The writes that make a range of the destination equal to the source. Both lists are sorted.
struct Changes {
  std::vector<Pair> puts = {};
  std::vector<std::string> deletes = {};
};

// The checksum that stores compute over a range.
struct Checksum {
  std::uint64_t crc64_xor = 0;
  std::uint64_t pairs = 0;
  std::uint64_t bytes = 0;

  void Add(const Checksum& other) {
    crc64_xor ^= other.crc64_xor;
    pairs += other.pairs;
    bytes += other.bytes;
  }
  friend bool operator==(const Checksum&, const Checksum&) = default;
};

// The source or the destination of a copy: the raw or the transactional keys of one keyspace. Keys
// have no keyspace prefix. Implementations are blocking and thread-safe.
class Side {
 public:
  virtual ~Side() = default;
  // Reads the first page of `range`, and adapts `size` to it.
  virtual Result<Page> Read(const KeyRange& range, client::PageSize* size) = 0;
  virtual Result<std::optional<std::string>> FirstKey(const KeyRange& range) = 0;
  // Applies `changes`, not atomically. After an error, any of them may have been applied.
  virtual Status Write(Changes changes) = 0;
};

}  // namespace rutile::copy
