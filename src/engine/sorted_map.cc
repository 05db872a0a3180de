#include "engine/sorted_map.h"

#include <atomic>
#include <utility>

#include "base/check.h"

namespace rutile::engine {

// A node of the treap. Keys in the left subtree are smaller, keys in the right subtree are greater,
// and no child outranks its parent.
struct SortedMap::Node {
  std::shared_ptr<const Record> record = {};
  std::uint64_t priority = 0;
  NodePtr left = {};
  NodePtr right = {};
  // These are totals for the subtree, including this node.
  std::size_t size = 0;
  std::uint64_t bytes = 0;
  std::atomic<std::uint32_t> references = 1;

  const std::string& key() const { return record->key; }
  std::uint64_t own_bytes() const { return record->key.size() + record->value.size(); }
  // Returns whether this node belongs above `other`. The smaller key wins a tie, so that the shape
  // still depends only on the contents.
  bool Outranks(const Node& other) const {
    return priority != other.priority ? priority > other.priority : key() < other.key();
  }
  void ForEach(const std::function<void(const Record&)>& visit) const {
    if (left) left->ForEach(visit);
    visit(*record);
    if (right) right->ForEach(visit);
  }
  void UpdateTotals() {
    size = 1 + (left ? left->size : 0) + (right ? right->size : 0);
    bytes = own_bytes() + (left ? left->bytes : 0) + (right ? right->bytes : 0);
  }
};

// The result of splitting a tree at a key.
struct SortedMap::Halves {
  NodePtr below;     // Holds the keys less than the split key.
  NodePtr at_least;  // Holds the remaining keys.
};

namespace {

// Returns FNV-1a with a final mixing step. Without it, the low bits would correlate with the last
// bytes of the key.
std::uint64_t Priority(std::string_view key) {
  std::uint64_t hash = 0xCBF29CE484222325u;
  for (const char byte : key) {
    hash = (hash ^ static_cast<unsigned char>(byte)) * 0x100000001B3u;
  }
  hash = (hash ^ (hash >> 30)) * 0xBF58476D1CE4E5B9u;
  return hash ^ (hash >> 31);
}

class SortedMapIterator final : public Iterator {
 public:
  SortedMapIterator(SortedMap map, Bounds bounds)
      : map_(std::move(map)), bounds_(std::move(bounds)) {}

  bool Valid() const override { return record_ != nullptr; }

  void Seek(std::string_view key) override {
    MoveTo(map_.FirstAtLeast(key < bounds_.lower ? bounds_.lower : key));
  }

  void SeekBefore(std::string_view key) override {
    if (key.empty() || (!bounds_.upper.empty() && bounds_.upper < key)) key = bounds_.upper;
    MoveTo(key.empty() ? map_.Last() : map_.LastBelow(key));
  }

  void Next() override {
    RUTILE_CHECK(Valid());
    MoveTo(map_.FirstAbove(record_->key));
  }

  void Prev() override {
    RUTILE_CHECK(Valid());
    MoveTo(map_.LastBelow(record_->key));
  }

  std::string_view key() const override {
    RUTILE_CHECK(Valid());
    return record_->key;
  }

  std::string_view value() const override {
    RUTILE_CHECK(Valid());
    return record_->value;
  }

  Status status() const override { return {}; }

 private:
  void MoveTo(const SortedMap::Record* record) {
    const bool within = record != nullptr && record->key >= bounds_.lower &&
                        (bounds_.upper.empty() || record->key < bounds_.upper);
    record_ = within ? record : nullptr;
  }

  const SortedMap map_;
  const Bounds bounds_;
  const SortedMap::Record* record_ = nullptr;  // Points into map_, or is null.
};

}  // namespace

SortedMap::NodePtr::NodePtr(std::unique_ptr<Node> node) : node_(node.release()) {}

SortedMap::NodePtr::NodePtr(const NodePtr& other) : node_(other.node_) {
  if (node_ != nullptr) node_->references.fetch_add(1, std::memory_order_relaxed);
}

SortedMap::NodePtr::~NodePtr() {
  if (node_ != nullptr && node_->references.fetch_sub(1, std::memory_order_acq_rel) == 1) {
    std::default_delete<Node>()(node_);
  }
}

SortedMap::Node& SortedMap::NodePtr::Edit() {
  if (node_->references.load(std::memory_order_acquire) > 1) {
    auto copy = std::make_unique<Node>();
    copy->record = node_->record;
    copy->priority = node_->priority;
    copy->left = node_->left;
    copy->right = node_->right;
    copy->size = node_->size;
    copy->bytes = node_->bytes;
    *this = NodePtr(std::move(copy));
  }
  return *node_;
}

SortedMap::Halves SortedMap::Split(NodePtr tree, std::string_view key) {
  if (!tree) return {};
  Node& root = tree.Edit();
  const bool is_below = root.key() < key;
  NodePtr& child = is_below ? root.right : root.left;
  Halves halves = Split(std::move(child), key);
  child = std::exchange(is_below ? halves.below : halves.at_least, std::move(tree));
  root.UpdateTotals();
  return halves;
}

SortedMap::NodePtr SortedMap::Merge(NodePtr left, NodePtr right) {
  if (!left) return right;
  if (!right) return left;
  if (left->Outranks(*right.get())) {
    Node& root = left.Edit();
    root.right = Merge(std::move(root.right), std::move(right));
    root.UpdateTotals();
    return left;
  }
  Node& root = right.Edit();
  root.left = Merge(std::move(left), std::move(root.left));
  root.UpdateTotals();
  return right;
}

void SortedMap::Put(std::string key, std::string value) {
  auto record = std::make_shared<const Record>(Record{std::move(key), std::move(value)});
  NodePtr* link = &root_;
  if (const Record* old = Find(record->key)) {
    while (true) {
      Node& node = link->Edit();
      node.bytes = node.bytes - old->value.size() + record->value.size();
      if (node.record.get() == old) return node.record.swap(record);
      link = record->key < node.key() ? &node.left : &node.right;
    }
  }
  auto added = std::make_unique<Node>();
  added->priority = Priority(record->key);
  added->record = std::move(record);
  while (*link && (*link)->Outranks(*added)) {
    Node& node = link->Edit();
    ++node.size;
    node.bytes += added->own_bytes();
    link = added->key() < node.key() ? &node.left : &node.right;
  }
  Halves halves = Split(std::move(*link), added->key());
  added->left = std::move(halves.below);
  added->right = std::move(halves.at_least);
  added->UpdateTotals();
  *link = NodePtr(std::move(added));
}

void SortedMap::Delete(std::string_view key) {
  const Record* old = Find(key);
  if (old == nullptr) return;
  NodePtr* link = &root_;
  while ((*link)->record.get() != old) {
    Node& node = link->Edit();
    --node.size;
    node.bytes -= old->key.size() + old->value.size();
    link = key < node.key() ? &node.left : &node.right;
  }
  Node& removed = link->Edit();
  *link = Merge(std::move(removed.left), std::move(removed.right));
}

void SortedMap::DeleteRange(std::string_view begin, std::string_view end) {
  if (!end.empty() && end <= begin) return;
  Halves first = Split(std::move(root_), begin);
  root_ = Merge(std::move(first.below),
                end.empty() ? NodePtr() : Split(std::move(first.at_least), end).at_least);
}

void SortedMap::Apply(const WriteBatch::Change& change) {
  switch (change.kind) {
    case WriteBatch::Kind::kPut: Put(change.key, change.value); break;
    case WriteBatch::Kind::kDelete: Delete(change.key); break;
    case WriteBatch::Kind::kDeleteRange: DeleteRange(change.key, change.value); break;
  }
}

std::optional<std::string> SortedMap::Get(std::string_view key) const {
  const Record* record = Find(key);
  return record == nullptr ? std::nullopt : std::optional(record->value);
}

std::unique_ptr<Iterator> SortedMap::NewIterator(Bounds bounds) const {
  return std::make_unique<SortedMapIterator>(*this, std::move(bounds));
}

void SortedMap::ForEach(const std::function<void(const Record&)>& visit) const {
  if (root_) root_->ForEach(visit);
}

const SortedMap::Record* SortedMap::Find(std::string_view key) const {
  for (const Node* node = root_.get(); node != nullptr;) {
    const int order = key.compare(node->key());
    if (order == 0) return node->record.get();
    node = order < 0 ? node->left.get() : node->right.get();
  }
  return nullptr;
}

const SortedMap::Record* SortedMap::FirstAtLeast(std::string_view key) const {
  const Record* best = nullptr;
  for (const Node* node = root_.get(); node != nullptr;) {
    const bool fits = node->key() >= key;
    if (fits) best = node->record.get();
    node = fits ? node->left.get() : node->right.get();
  }
  return best;
}

const SortedMap::Record* SortedMap::FirstAbove(std::string_view key) const {
  const Record* best = nullptr;
  for (const Node* node = root_.get(); node != nullptr;) {
    const bool fits = node->key() > key;
    if (fits) best = node->record.get();
    node = fits ? node->left.get() : node->right.get();
  }
  return best;
}

const SortedMap::Record* SortedMap::LastBelow(std::string_view key) const {
  const Record* best = nullptr;
  for (const Node* node = root_.get(); node != nullptr;) {
    const bool fits = node->key() < key;
    if (fits) best = node->record.get();
    node = fits ? node->right.get() : node->left.get();
  }
  return best;
}

const SortedMap::Record* SortedMap::Last() const {
  const Node* node = root_.get();
  while (node != nullptr && node->right) node = node->right.get();
  return node == nullptr ? nullptr : node->record.get();
}

std::size_t SortedMap::size() const { return root_ ? root_->size : 0; }

std::uint64_t SortedMap::bytes() const { return root_ ? root_->bytes : 0; }

std::uint64_t SortedMap::BytesBelow(std::string_view key) const {
  std::uint64_t bytes = 0;
  for (const Node* node = root_.get(); node != nullptr;) {
    if (node->key() < key) {
      bytes += node->own_bytes() + (node->left ? node->left->bytes : 0);
      node = node->right.get();
    } else {
      node = node->left.get();
    }
  }
  return bytes;
}

std::uint64_t SortedMap::BytesBetween(std::string_view lower, std::string_view upper) const {
  const std::uint64_t to_upper = upper.empty() ? bytes() : BytesBelow(upper);
  const std::uint64_t to_lower = BytesBelow(lower);
  return to_upper > to_lower ? to_upper - to_lower : 0;
}

}  // namespace rutile::engine
