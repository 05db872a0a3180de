#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "transfer/copy/side.h"

namespace rutile::copy {

// A Side in memory, whose pages end after `page_pairs` pairs or at `region_boundary`.
class MemorySide final : public Side {
 public:
  void Put(const std::string& key, std::string value, Ttl ttl = {}) {
    pairs[key] = {.key = key, .value = std::move(value), .ttl = ttl};
  }
  std::map<std::string, std::string> Values() const {
    std::map<std::string, std::string> values;
    for (const auto& [key, pair] : pairs) values[key] = pair.value;
    return values;
  }

  Result<Page> Read(const KeyRange& range, client::PageSize* /*size*/) override {
    Page page;
    KeyRange part = range;
    if (region_boundary > range.lower && range.Contains(region_boundary)) {
      page.next = part.upper = region_boundary;
    }
    for (auto it = pairs.lower_bound(part.lower); it != pairs.end() && part.Contains(it->first);
         ++it) {
      if (page.pairs.size() == page_pairs) {
        page.next = page.pairs.back().key + '\0';
        break;
      }
      page.pairs.push_back(it->second);
    }
    return page;
  }
  Result<std::optional<std::string>> FirstKey(const KeyRange& range) override {
    ++probes;
    const auto it = pairs.lower_bound(range.lower);
    if (it == pairs.end() || !range.Contains(it->first)) return std::optional<std::string>();
    return std::optional(it->first);
  }
  Status Write(Changes changes) override {
    for (const std::string& key : changes.deletes) pairs.erase(key);
    for (const Pair& pair : changes.puts) pairs[pair.key] = pair;
    return {};
  }

  std::map<std::string, Pair> pairs;
  std::size_t page_pairs = 1000;
  std::string region_boundary;
  std::size_t probes = 0;
};

}  // namespace rutile::copy
