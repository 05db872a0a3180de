#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "engine/kv_engine.h"

namespace rutile::engine {

// A copy-on-write ordered map of byte strings. Copying costs one reference, so a snapshot is a
// copy. A modification copies the nodes on its path that other maps share, and changes the rest in
// place. Lookups and modifications take O(log n) expected time.
//
// It is a treap (Seidel and Aragon: "Randomized search trees", 1996) whose priorities are hashes of
// the keys. Its shape therefore depends only on its contents, not on the order of insertion.
//
// Any thread may read or copy a map, as long as no other thread changes that same object.
class SortedMap {
 public:
  struct Record {
    std::string key;
    std::string value;
  };

  SortedMap() = default;

  void Put(std::string key, std::string value);
  void Delete(std::string_view key);
  // Deletes the keys in [begin, end). An empty `end` means no upper bound.
  void DeleteRange(std::string_view begin, std::string_view end);
  // Makes `change`, regardless of its column family.
  void Apply(const WriteBatch::Change& change);

  std::optional<std::string> Get(std::string_view key) const;
  // Returns an iterator over a copy of the map.
  std::unique_ptr<Iterator> NewIterator(Bounds bounds) const;
  // Visits all records in order, in linear time. `visit` must not change the map.
  void ForEach(const std::function<void(const Record&)>& visit) const;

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
  struct Halves;

  // A counted reference to a node, or null. Unlike std::shared_ptr::use_count(), its test for a
  // sole owner synchronizes with the threads that have released the node.
  class NodePtr {
   public:
    NodePtr() = default;
    explicit NodePtr(std::unique_ptr<Node> node);
    NodePtr(const NodePtr& other);
    NodePtr(NodePtr&& other) noexcept : node_(std::exchange(other.node_, nullptr)) {}
    NodePtr& operator=(NodePtr other) noexcept {
      std::swap(node_, other.node_);
      return *this;
    }
    ~NodePtr();

    explicit operator bool() const { return node_ != nullptr; }
    const Node* get() const { return node_; }
    const Node* operator->() const { return node_; }
    // Returns the node for modification, after replacing it with a copy if it is shared.
    Node& Edit();

   private:
    Node* node_ = nullptr;
  };

  static Halves Split(NodePtr tree, std::string_view key);
  // Joins two trees. All keys of `left` must be smaller than those of `right`.
  static NodePtr Merge(NodePtr left, NodePtr right);
  // Returns the size of the records whose keys are less than `key`.
  std::uint64_t BytesBelow(std::string_view key) const;

  NodePtr root_;
};

}  // namespace rutile::engine
