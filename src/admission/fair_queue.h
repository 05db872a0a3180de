#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "admission/requester.h"
#include "admission/tenant.h"

namespace rutile::admission {

// A queue that serves its requesters in proportion to the weights of their levels, and the items of
// each in order. This is self-clocked fair queuing: an item is due at the virtual time at which its
// requester has earned its cost.
//
// Not thread-safe.
template <class T>
class FairQueue {
 public:
  bool empty() const { return items_.empty(); }
  std::size_t size() const { return items_.size(); }

  void Push(const Requester& who, std::uint64_t cost, T item) {
    const Key key = KeyOf(who);
    const std::uint64_t due = DueTime(who, cost);
    items_.emplace(due, Item{key, std::move(item)});
    Flow& flow = flows_[key];
    flow.last_due = due;
    ++flow.items;
  }

  // REQUIRES: !empty().
  T Pop() {
    now_ = items_.begin()->first;
    return Take(items_.begin());
  }

  // Returns how many items would be served before a new one of `who`.
  std::size_t CountAhead(const Requester& who, std::uint64_t cost) const {
    const auto end = items_.upper_bound(DueTime(who, cost));
    return static_cast<std::size_t>(std::distance(items_.begin(), end));
  }

  // Makes room for `who`: removes the last item of the requester that has the most, unless that
  // would leave it with fewer than `who` gets.
  std::optional<T> EvictFor(const Requester& who) {
    const auto longest =
        std::ranges::max_element(flows_, {}, [](const auto& flow) { return flow.second.items; });
    const auto own = flows_.find(KeyOf(who));
    const std::size_t held = own == flows_.end() ? 0 : own->second.items;
    if (longest == flows_.end() || longest->second.items < held + 2) return std::nullopt;
    auto last = std::prev(items_.end());
    while (last->second.key != longest->first) --last;
    return Take(last);
  }

  template <class Predicate>
  std::vector<T> ExtractIf(Predicate matches) {
    std::vector<T> extracted;
    for (auto next = items_.begin(); next != items_.end();) {
      const auto item = next++;
      if (matches(item->second.value)) extracted.push_back(Take(item));
    }
    return extracted;
  }

 private:
  using Key = std::tuple<std::uint64_t, std::uintptr_t, Level>;
  struct Item {
    Key key;
    T value;
  };
  struct Flow {
    std::uint64_t last_due = 0;
    std::size_t items = 0;
  };
  using Items = std::multimap<std::uint64_t, Item>;

  static Key KeyOf(const Requester& who) {
    return {who.tenant == nullptr ? 0 : who.tenant->id(), who.connection, who.level};
  }

  std::uint64_t DueTime(const Requester& who, std::uint64_t cost) const {
    const auto flow = flows_.find(KeyOf(who));
    const std::uint64_t start = flow == flows_.end() ? now_ : std::max(now_, flow->second.last_due);
    return start + cost * (kMaxWeight / WeightOf(who.level));
  }

  T Take(typename Items::iterator item) {
    const auto flow = flows_.find(item->second.key);
    if (--flow->second.items == 0) flows_.erase(flow);
    T value = std::move(item->second.value);
    items_.erase(item);
    if (items_.empty()) now_ = 0;
    return value;
  }

  Items items_;                // The key is the virtual time at which the item is due.
  std::map<Key, Flow> flows_;  // It has the requesters that have items.
  std::uint64_t now_ = 0;      // The due time of the item that was served last.
};

}  // namespace rutile::admission
