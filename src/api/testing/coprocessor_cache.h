#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "proto/coprocessor.pb.h"

namespace rutile::rpc {

// A model of TiDB's coprocessor cache that admits every result and evicts none. The caller passes
// each request to Offer() and its response to Complete(). Not thread-safe.
class CoprocessorCacheModel {
 public:
  // Like TiDB's key, it has the plan, the ranges and whether the request is paged. It lacks the
  // size of a page, the limit on keys, the isolation level and the locks that the reader may
  // bypass.
  using Key = std::tuple<std::string, std::vector<std::string>, bool>;
  struct Entry {
    std::uint64_t region = 0;
    std::uint64_t start_ts = 0;
    coprocessor::Response response = {};
  };
  // A request in flight.
  struct Lookup {
    Key key = {};
    std::uint64_t region = 0;
    std::uint64_t start_ts = 0;
    std::shared_ptr<const Entry> offered = {};
  };

  // Enables the cache in `request`, and offers the result of a read that is not newer, if any.
  Lookup Offer(std::uint64_t region, coprocessor::Request* request) const {
    std::vector<std::string> ranges;
    for (const coprocessor::KeyRange& range : request->ranges()) {
      ranges.push_back(range.SerializeAsString());
    }
    const bool is_paged = request->paging_size() > 0 || request->paging_size_bytes() > 0;
    Lookup lookup{.key = {request->data(), std::move(ranges), is_paged},
                  .region = region,
                  .start_ts = request->start_ts()};
    request->set_is_cache_enabled(true);
    request->clear_cache_if_match_version();
    const auto found = entries_.find(lookup.key);
    if (found != entries_.end() && found->second->region == region &&
        found->second->start_ts <= lookup.start_ts) {
      lookup.offered = found->second;
      request->set_cache_if_match_version(lookup.offered->response.cache_last_version());
    }
    return lookup;
  }

  // Returns `response`, with the cached result if it is a hit. Keeps a result that may be cached.
  coprocessor::Response Complete(const Lookup& lookup, coprocessor::Response response) {
    if (response.is_cache_hit() && lookup.offered == nullptr) {
      response.set_other_error("the node reports a cache hit, but nothing was cached");
    } else if (response.is_cache_hit()) {
      ++hits_;
      const coprocessor::Response& cached = lookup.offered->response;
      response.set_data(cached.data());
      if (std::get<bool>(lookup.key) && cached.has_range()) {
        *response.mutable_range() = cached.range();
      }
    } else if (response.can_be_cached() && response.cache_last_version() > 0) {
      entries_[lookup.key] = std::make_shared<const Entry>(
          Entry{.region = lookup.region, .start_ts = lookup.start_ts, .response = response});
    }
    return response;
  }

  std::uint64_t hits() const { return hits_; }

 private:
  std::map<Key, std::shared_ptr<const Entry>> entries_;
  std::uint64_t hits_ = 0;
};

}  // namespace rutile::rpc
