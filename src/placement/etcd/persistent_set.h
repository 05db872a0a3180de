#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>

namespace rutile::placement {

// An ordered set whose copies cost nothing and stay as they are: a change makes the few nodes on
// its way anew and shares all others. A balanced tree by weight; changes and look-ups take as many
// steps as it is deep, which is the logarithm of its size.
//
// `Order::Key(const T&)` gives what elements are compared by: a value with operator<.
template <class T, class Order>
class PersistentSet {
 public:
  using Element = std::shared_ptr<const T>;

  std::size_t size() const { return SizeOf(root_); }

  // Takes the place of an element with the same key.
  void Insert(Element element) { root_ = With(root_, std::move(element)); }
  template <class Key>
  void Erase(const Key& key) {
    root_ = Without(root_, key);
  }

  // Null: there is none.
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
  // The last one before `key`; null: there is none.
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
  // Gives `visit` all elements from `key` on, in order, until it returns false.
  template <class Key, class Visit>
  void VisitFrom(const Key& key, Visit&& visit) const {
    VisitFrom(root_.get(), key, visit);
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
  // A side may be so many times as heavy as the other, and its inner part so many times as its
  // outer one before it takes two rotations. These two are known to go together.
  static constexpr std::size_t kLean = 3;
  static constexpr std::size_t kTwist = 2;

  static std::size_t SizeOf(const Link& node) { return node == nullptr ? 0 : node->size; }

  static Link Join(Element element, Link left, Link right) {
    const std::size_t size = SizeOf(left) + SizeOf(right) + 1;
    return std::make_shared<const Node>(
        Node{std::move(element), std::move(left), std::move(right), size});
  }
  // The same where one element has come to or gone from a side.
  static Link Balance(Element element, Link left, Link right) {
    const std::size_t a = SizeOf(left), b = SizeOf(right);
    if (a + b > 1 && b > kLean * a) {
      if (SizeOf(right->left) < kTwist * SizeOf(right->right)) {
        return Join(right->element, Join(std::move(element), std::move(left), right->left),
                    right->right);
      }
      const Link& inner = right->left;
      return Join(inner->element, Join(std::move(element), std::move(left), inner->left),
                  Join(right->element, inner->right, right->right));
    }
    if (a + b > 1 && a > kLean * b) {
      if (SizeOf(left->right) < kTwist * SizeOf(left->left)) {
        return Join(left->element, left->left,
                    Join(std::move(element), left->right, std::move(right)));
      }
      const Link& inner = left->right;
      return Join(inner->element, Join(left->element, left->left, inner->left),
                  Join(std::move(element), inner->right, std::move(right)));
    }
    return Join(std::move(element), std::move(left), std::move(right));
  }

  static Link With(const Link& node, Element element) {
    if (node == nullptr) return Join(std::move(element), nullptr, nullptr);
    if (Order::Key(*element) < Order::Key(*node->element)) {
      return Balance(node->element, With(node->left, std::move(element)), node->right);
    }
    if (Order::Key(*node->element) < Order::Key(*element)) {
      return Balance(node->element, node->left, With(node->right, std::move(element)));
    }
    return Join(std::move(element), node->left, node->right);
  }

  template <class Key>
  static Link Without(const Link& node, const Key& key) {
    if (node == nullptr) return nullptr;
    if (key < Order::Key(*node->element)) {
      return Balance(node->element, Without(node->left, key), node->right);
    }
    if (Order::Key(*node->element) < key) {
      return Balance(node->element, node->left, Without(node->right, key));
    }
    if (node->left == nullptr) return node->right;
    if (node->right == nullptr) return node->left;
    const Node* next = node->right.get();
    while (next->left != nullptr) next = next->left.get();
    return Balance(next->element, node->left, Without(node->right, Order::Key(*next->element)));
  }

  template <class Key, class Visit>
  static bool VisitFrom(const Node* node, const Key& key, Visit& visit) {
    if (node == nullptr) return true;
    if (Order::Key(*node->element) < key) return VisitFrom(node->right.get(), key, visit);
    return VisitFrom(node->left.get(), key, visit) && visit(node->element) &&
           VisitFrom(node->right.get(), key, visit);
  }

  Link root_ = nullptr;
};

}  // namespace rutile::placement
