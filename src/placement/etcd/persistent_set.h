#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>

namespace rutile::placement {

// A persistent ordered set: copying takes constant time, and changing one copy never affects
// another.
//
// It is a weight-balanced tree of immutable nodes. An update copies the nodes on its path and
// shares all others. Updates and lookups take logarithmic time. Elements are ordered by
// `Order::Key(const T&)`, which returns a value with operator<.
//
// Not thread-safe, but different copies may be used on different threads.
template <class T, class Order>
class PersistentSet {
 public:
  using Element = std::shared_ptr<const T>;

  std::size_t size() const { return SizeOf(root_); }

  // Replaces an existing element with the same key.
  void Insert(Element element) { root_ = Inserted(root_, std::move(element)); }
  template <class Key>
  void Erase(const Key& key) {
    root_ = Erased(root_, key);
  }

  // Returns null if no element has this key.
  template <class Key>
  Element Find(const Key& key) const {
    const Node* node = root_.get();
    while (node != nullptr) {
      if (key < Order::Key(*node->element)) {
        node = node->left.get();
      } else if (Order::Key(*node->element) < key) {
        node = node->right.get();
      } else {
        return node->element;
      }
    }
    return nullptr;
  }
  // Returns the last element before `key`, or null if there is none.
  template <class Key>
  Element FindBefore(const Key& key) const {
    const Node* best = nullptr;
    for (const Node* node = root_.get(); node != nullptr;) {
      const bool before = Order::Key(*node->element) < key;
      if (before) best = node;
      node = before ? node->right.get() : node->left.get();
    }
    return best == nullptr ? nullptr : best->element;
  }
  // Calls `visit` for the elements from `key` on, in order, until it returns false.
  template <class Key, class Visit>
  void VisitFrom(const Key& key, Visit&& visit) const {
    VisitFrom(root_.get(), key, visit);
  }
  // Calls `visit` with each value, in order.
  template <class Visit>
  void VisitAll(const Visit& visit) const {
    VisitAll(root_.get(), visit);
  }

 private:
  struct Node;
  using Link = std::shared_ptr<const Node>;
  struct Node {
    Element element;
    Link left;
    Link right;
    std::size_t size;
  };
  // The balance parameters of Adams' trees. A subtree may be up to kDelta times as large as its
  // sibling. A double rotation is needed if its inner child is at least kRatio times as large as
  // its outer one. The pair (3, 2) is known to preserve the balance.
  static constexpr std::size_t kDelta = 3;
  static constexpr std::size_t kRatio = 2;

  static std::size_t SizeOf(const Link& node) { return node == nullptr ? 0 : node->size; }

  static Link MakeNode(Element element, Link left, Link right) {
    const std::size_t size = SizeOf(left) + SizeOf(right) + 1;
    return std::make_shared<const Node>(
        Node{std::move(element), std::move(left), std::move(right), size});
  }
  // Like MakeNode(), but restores the balance after one side has gained or lost one element.
  static Link Balance(Element element, Link left, Link right) {
    const std::size_t a = SizeOf(left), b = SizeOf(right);
    if (a + b > 1 && b > kDelta * a) {
      if (SizeOf(right->left) < kRatio * SizeOf(right->right)) {
        return MakeNode(right->element, MakeNode(std::move(element), std::move(left), right->left),
                        right->right);
      }
      const Link& inner = right->left;
      return MakeNode(inner->element, MakeNode(std::move(element), std::move(left), inner->left),
                      MakeNode(right->element, inner->right, right->right));
    }
    if (a + b > 1 && a > kDelta * b) {
      if (SizeOf(left->right) < kRatio * SizeOf(left->left)) {
        return MakeNode(left->element, left->left,
                        MakeNode(std::move(element), left->right, std::move(right)));
      }
      const Link& inner = left->right;
      return MakeNode(inner->element, MakeNode(left->element, left->left, inner->left),
                      MakeNode(std::move(element), inner->right, std::move(right)));
    }
    return MakeNode(std::move(element), std::move(left), std::move(right));
  }

  static Link Inserted(const Link& node, Element element) {
    if (node == nullptr) return MakeNode(std::move(element), nullptr, nullptr);
    if (Order::Key(*element) < Order::Key(*node->element)) {
      return Balance(node->element, Inserted(node->left, std::move(element)), node->right);
    }
    if (Order::Key(*node->element) < Order::Key(*element)) {
      return Balance(node->element, node->left, Inserted(node->right, std::move(element)));
    }
    return MakeNode(std::move(element), node->left, node->right);
  }

  template <class Key>
  static Link Erased(const Link& node, const Key& key) {
    if (node == nullptr) return nullptr;
    if (key < Order::Key(*node->element)) {
      return Balance(node->element, Erased(node->left, key), node->right);
    }
    if (Order::Key(*node->element) < key) {
      return Balance(node->element, node->left, Erased(node->right, key));
    }
    if (node->left == nullptr) return node->right;
    if (node->right == nullptr) return node->left;
    const Node* next = node->right.get();
    while (next->left != nullptr) next = next->left.get();
    return Balance(next->element, node->left, Erased(node->right, Order::Key(*next->element)));
  }

  template <class Key, class Visit>
  static bool VisitFrom(const Node* node, const Key& key, Visit& visit) {
    if (node == nullptr) return true;
    if (Order::Key(*node->element) < key) return VisitFrom(node->right.get(), key, visit);
    return VisitFrom(node->left.get(), key, visit) && visit(node->element) &&
           VisitFrom(node->right.get(), key, visit);
  }

  template <class Visit>
  static void VisitAll(const Node* node, const Visit& visit) {
    for (; node != nullptr; node = node->right.get()) {
      VisitAll(node->left.get(), visit);
      visit(*node->element);
    }
  }

  Link root_ = nullptr;
};

}  // namespace rutile::placement
