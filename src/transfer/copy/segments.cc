#include "transfer/copy/segments.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

namespace rutile::copy {
namespace {

constexpr std::size_t kMaxProbes = 2048;
// Each probe takes a round trip, and the cluster may be far away.
constexpr Duration kMaxProbeTime = Seconds(2);
constexpr std::size_t kMaxBranchDepth = 128;

// Finds the keys at which ranges branch, within a budget of probes.
class BranchFinder {
 public:
  BranchFinder(Side& side, const std::function<Instant()>& now) : side_(side), now_(now) {}

  // Returns the boundaries between the branches of the shallowest level that has several.
  Result<std::vector<std::string>> Boundaries(const KeyRange& range) {
    std::vector<std::string> boundaries;
    RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> key, Probe(range));
    if (!key) return boundaries;
    // A key can be a prefix of all later ones, so the second key leads the search.
    RUTILE_ASSIGN_OR_RETURN(key, Probe({*key + '\0', range.upper}));
    if (!key) return boundaries;
    const std::string first = *key;
    // A key after the first branch of one level is also after that of each deeper level.
    std::size_t depth = std::min(first.size(), kMaxBranchDepth);
    for (std::size_t too_shallow = 0; too_shallow + 1 < depth;) {
      const std::size_t middle = (too_shallow + depth) / 2;
      RUTILE_ASSIGN_OR_RETURN(key, ProbeAfter(first.substr(0, middle), range));
      (key ? depth : too_shallow) = middle;
    }
    for (key = first; key;) {
      RUTILE_ASSIGN_OR_RETURN(key, ProbeAfter(key->substr(0, depth), range));
      if (key) boundaries.push_back(key->substr(0, depth));
    }
    return boundaries;
  }

 private:
  // Returns the first key of `range` after all those with `prefix`.
  Result<std::optional<std::string>> ProbeAfter(const std::string& prefix, const KeyRange& range) {
    const std::string end = KeyRange::WithPrefix(prefix).upper;
    return end.empty() ? std::optional<std::string>() : Probe({end, range.upper});
  }

  Result<std::optional<std::string>> Probe(const KeyRange& range) {
    if (range.empty() || probes_ == kMaxProbes || now_() >= deadline_) {
      return std::optional<std::string>();
    }
    ++probes_;
    return side_.FirstKey(range);
  }

  Side& side_;
  const std::function<Instant()>& now_;
  const Instant deadline_ = now_() + kMaxProbeTime;
  std::size_t probes_ = 0;
};

}  // namespace

Result<std::vector<KeyRange>> DivideRanges(Side& side, std::vector<KeyRange> ranges,
                                           std::size_t wanted,
                                           const std::function<Instant()>& now) {
  BranchFinder finder(side, now);
  for (std::size_t before = 0; before < ranges.size() && ranges.size() < wanted;) {
    before = ranges.size();
    std::vector<KeyRange> divided;
    for (KeyRange& range : ranges) {
      RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> boundaries, finder.Boundaries(range));
      // A level has up to 256 branches. Evenly spaced ones keep the number of ranges near `wanted`.
      const std::size_t stride = boundaries.size() * before / (2 * wanted) + 1;
      for (std::size_t i = stride - 1; i < boundaries.size(); i += stride) {
        divided.push_back({std::exchange(range.lower, boundaries[i]), boundaries[i]});
      }
      divided.push_back(std::move(range));
    }
    ranges = std::move(divided);
  }
  return ranges;
}

}  // namespace rutile::copy
