#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace rutile::monitoring {

// Requests per second by key.
using KeyRates = std::map<std::string, double>;

// A summary of how requests are spread over keys. Its size does not depend on the number of keys
// or regions, and summaries of different nodes and times can be added up.
//
// The hottest keys are kept with their rates. The other requests are represented by the keys at
// evenly spaced quantiles, so the load of any key range is off by at most one such point.
struct KeyLoad {
  static constexpr std::size_t kMaxKeyBytes = 128;
  static constexpr std::size_t kMaxHotKeys = 8;
  static constexpr std::size_t kMaxPoints = 64;
  // A key is kept as hot only if it has this share of the requests.
  static constexpr double kMinHotShare = 0.05;

  // Summarizes `rates`. Only keys with at least `min_hot_rate` can be hot, which lets the caller
  // rule out those that were sampled too rarely. Keys are truncated to kMaxKeyBytes only after the
  // hot ones are chosen, so that a long common prefix is not mistaken for a hot key.
  static KeyLoad Summarize(const KeyRates& rates, double min_hot_rate);
  // Returns the mean of `loads`.
  static KeyLoad Mean(const std::vector<KeyLoad>& loads);

  // Adds the rates of `other`, multiplied by `factor`. The result may exceed the limits above.
  void Add(const KeyLoad& other, double factor = 1);
  double total() const;

  KeyRates hot = {};
  KeyRates points = {};

  friend bool operator==(const KeyLoad&, const KeyLoad&) = default;
};

}  // namespace rutile::monitoring
