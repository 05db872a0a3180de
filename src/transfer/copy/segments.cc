#include "transfer/copy/segments.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

namespace rutile::copy {
namespace {

constexpr std::size_t kMaxProbes = 2048;
constexpr std::size_t kMaxBranchDepth = 128;

// Finds the keys at which ranges branch, within a budget of probes.
class BranchFinder {
 public:
  explicit BranchFinder(Side& side) : side_(side) {}

  // Returns the boundaries between the branches of the shallowest level that has several.
  Result<std::vector<std::string>> Boundaries(const KeyRange& range) {
    std::vector<std::string> boundaries;
    RUTILE_ASSIGN_OR_RETURN(std::optional<std::string> key, Probe(range));
    if (!key) return boundaries;
    // A key can be a prefix of all later ones, so the second key leads the search.
    RUTILE_ASSIGN_OR_RETURN(key, Probe({*key + '\0', range.upper}));
    if (!key) return boundaries;
    const std::string first = *key;
    const std::size_t max_depth = std::min(first.size(), kMaxBranchDepth);
    for (std::size_t depth = 1; depth <= max_depth && boundaries.empty(); ++depth) {
      for (key = first; key;) {
        const std::string branch_end = KeyRange::WithPrefix(key->substr(0, depth)).upper;
        if (branch_end.empty()) break;
        RUTILE_ASSIGN_OR_RETURN(key, Probe({branch_end, range.upper}));
        if (key) boundaries.push_back(key->substr(0, depth));
      }
    }
    return boundaries;
  }

 private:
  Result<std::optional<std::string>> Probe(const KeyRange& range) {
    if (range.empty() || probes_ == kMaxProbes) return std::optional<std::string>();
    ++probes_;
    return side_.FirstKey(range);
  }

  Side& side_;
  std::size_t probes_ = 0;
};

}  // namespace

Result<std::vector<KeyRange>> DivideRanges(Side& side, std::vector<KeyRange> ranges,
                                           std::size_t wanted) {
  BranchFinder finder(side);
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
