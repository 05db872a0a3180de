#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace rutile::client {

// The mutation that a transaction applies to one key when it commits.
struct BufferedWrite {
  enum class Kind : std::uint8_t {
    kPut,
    kInsert,  // A put that requires that the key does not exist.
    kDelete,
    kLock,            // Writes nothing, but conflicts like a write.
    kCheckNotExists,  // An insert that was later deleted. It only checks that the key is absent.
  };
  Kind kind = Kind::kPut;
  std::string value = {};

  // Returns whether prewriting this mutation creates a lock.
  bool leaves_lock() const { return kind != Kind::kCheckNotExists; }
};

// Buffers the writes of a transaction until it commits, one mutation per key, and lets the
// transaction read its own writes. Not thread-safe.
class WriteBuffer {
 public:
  using Pair = std::pair<std::string, std::string>;
  // The effect of the transaction's own writes on a key. If the outer optional is empty, the stored
  // value is visible. If the inner one is empty, the key is deleted.
  using Own = std::optional<std::optional<std::string>>;

  void Put(std::string key, std::string value);
  void Insert(std::string key, std::string value);
  void Delete(std::string key);
  void Lock(std::string key);
  void Clear() { writes_.clear(); }

  Own Find(const std::string& key) const;
  // Overlays the buffered writes in [from, to) on `stored`, which holds the stored pairs of that
  // range in key order. An empty `to` is unbounded.
  std::vector<Pair> Merge(std::vector<Pair> stored, const std::string& from,
                          const std::string& to) const;

  bool empty() const { return writes_.empty(); }
  const std::map<std::string, BufferedWrite>& writes() const { return writes_; }

 private:
  std::map<std::string, BufferedWrite> writes_;
};

}  // namespace rutile::client
