#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace rutile::engine {

// A persistent (immutable) ordered map of byte strings. A modification returns a new map that
// shares all but O(log n) nodes with the old one. Copying costs one reference, so a snapshot is a
// copy. Every other operation takes O(log n) expected time.
//
// It is a treap (Seidel and Aragon: "Randomized search trees", 1996) whose priorities are hashes of
// the keys. Its shape therefore depends only on its contents, not on the order of insertion.
//
// Any thread may read or copy a map, as long as no other thread assigns to it.
class SortedMap {
 public:
  struct Record {
    std::string key;
    std::string value;
  };

  SortedMap() = default;

  [[nodiscard]] SortedMap Put(std::string key, std::string value) const;
  [[nodiscard]] SortedMap Delete(std::string_view key) const;
  // Returns the map without the keys in [begin, end). An empty `end` means no upper bound.
  [[nodiscard]] SortedMap DeleteRange(std::string_view begin, std::string_view end) const;

  // These return null if there is no such record. A record lives as long as any map that holds it.
  const Record* Find(std::string_view key) const;
  const Record* FirstAtLeast(std::string_view key) const;
  const Record* FirstAbove(std::string_view key) const;
  const Record* LastBelow(std::string_view key) const;
  const Record* Last() const;

  std::size_t size() const;
  // Returns the total size of all keys and values.
  std::uint64_t bytes() const;
  // Returns the size of the records in [lower, upper). An empty `upper` means no upper bound.
  std::uint64_t BytesBetween(std::string_view lower, std::string_view upper) const;

 private:
  struct Node;
  using Link = std::shared_ptr<const Node>;
  struct Halves;

  explicit SortedMap(Link root) : root_(std::move(root)) {}

  // Returns a new node with the record and priority of `from` and the given children.
  static Link MakeNode(const Node& from, Link left, Link right);
  static Halves Split(const Link& node, std::string_view key);
  // Joins two trees. All keys of `left` must be smaller than those of `right`.
  static Link Merge(const Link& left, const Link& right);
  static Link Insert(const Link& node, const Node& added);
  static Link Remove(const Link& node, std::string_view key);
  // Returns the size of the records whose keys are less than `key`.
  std::uint64_t BytesBelow(std::string_view key) const;

  Link root_;
};

}  // namespace rutile::engine
