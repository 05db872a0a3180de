#include "cop/expr/regexp/tree.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>

namespace rutile::cop::regexp {
namespace {

void Adopt(Node child, Node* parent) {
  parent->may_be_empty = parent->kind == Node::Kind::kAlternation
                             ? parent->may_be_empty || child.may_be_empty
                             : parent->may_be_empty && child.may_be_empty;
  parent->is_always_empty = parent->is_always_empty && child.is_always_empty;
  parent->height = std::max(parent->height, child.height + 1);
  parent->children.push_back(std::move(child));
}

// Returns a sequence or an alternation, into which the parts of the same kind are spliced.
Node Flatten(Node::Kind kind, std::vector<Node> parts) {
  Node parent{.kind = kind, .may_be_empty = kind == Node::Kind::kSequence};
  for (Node& part : parts) {
    if (part.kind == kind) {
      for (Node& child : part.children) Adopt(std::move(child), &parent);
    } else {
      Adopt(std::move(part), &parent);
    }
  }
  return std::move(parent.children.size() == 1 ? parent.children.front() : parent);
}

}  // namespace

Node Node::Set(std::uint64_t index) {
  return {.kind = Kind::kSet, .may_be_empty = false, .is_always_empty = false, .value = index};
}

Node Node::Assertion(std::uint64_t truth_table) {
  return {.kind = Kind::kAssertion, .value = truth_table};
}

Node Node::Group(std::uint64_t number, Node child) {
  Node group{.kind = Kind::kGroup, .value = number};
  Adopt(std::move(child), &group);
  return group;
}

Node Node::Repeat(Node child, Repetition repetition) {
  if (child.is_always_empty) {
    repetition.min = std::min(repetition.min, 1U);
    repetition.max = std::min(repetition.max, 1U);
  }
  if (repetition.max == 0) return {};
  if (repetition.min == 1 && repetition.max == 1) return child;
  Node repeat{.kind = Kind::kRepeat, .repetition = repetition};
  Adopt(std::move(child), &repeat);
  if (repetition.min == 0) repeat.may_be_empty = true;
  return repeat;
}

Node Node::Sequence(std::vector<Node> parts) { return Flatten(Kind::kSequence, std::move(parts)); }

Node Node::Alternation(std::vector<Node> branches) {
  if (branches.size() == 1) return std::move(branches.front());
  Node all = Flatten(Kind::kAlternation, std::move(branches));
  // A prefix of all branches is factored out, so `.*a|.*b` matches as `.*(?:a|b)` does.
  std::vector<Node>& first = all.children.front().children;
  auto end = first.end();
  for (const Node& branch : all.children) {
    if (branch.kind != Kind::kSequence) return all;
    end = std::mismatch(first.begin(), end, branch.children.begin(), branch.children.end()).first;
  }
  if (end == first.begin()) return all;
  std::vector<Node> prefix(std::make_move_iterator(first.begin()), std::make_move_iterator(end));
  for (Node& branch : all.children) {
    branch.children.erase(branch.children.begin(), branch.children.begin() + std::ssize(prefix));
    branch = Sequence(std::move(branch.children));
  }
  prefix.push_back(Alternation(std::move(all.children)));
  return Sequence(std::move(prefix));
}

}  // namespace rutile::cop::regexp
