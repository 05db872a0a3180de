// What the planner does about neighbors: it merges small ones, and scatters those of a large split.

#include <algorithm>
#include <optional>

#include "base/random.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {
namespace {

// One of two has at most this part of what they may have together.
constexpr std::uint32_t kSmallPart = 4;
constexpr std::size_t kMostScattered = 1024;  // That wait or move, in one pass.

bool IsOn(const Picture::Region& region, Picture::StoreIndex store) {
  return std::ranges::find(region.replicas(), store) != region.replicas().end();
}

}  // namespace

bool Planner::IsAtRest(std::uint32_t place) const {
  const Picture::Region& region = picture_.regions[place];
  return is_ordered_[place] == 0 && !region.is_changing && region.count == region.voters &&
         std::ranges::all_of(region.replicas(),
                             [this](StoreIndex store) { return MayLead(store); });
}

std::optional<Order> Planner::Approach(std::uint32_t place, std::uint32_t neighbor) const {
  const Picture::Region &region = picture_.regions[place], &other = picture_.regions[neighbor];
  for (const StoreIndex from : region.replicas()) {
    for (const StoreIndex to : other.replicas()) {
      if (IsOn(other, from) || IsOn(region, to) || LosesZone(region, from, to)) continue;
      if (!MayTake(to) || loads_[to].mib_in >= limits_.mib) continue;
      return Order{.kind = Order::Kind::kReplace, .region = place, .from = from, .to = to};
    }
  }
  return std::nullopt;
}

std::vector<Order> Planner::Merge(std::uint32_t most_mib) {
  std::vector<Order> orders;
  for (std::uint32_t next = 1; next < picture_.regions.size(); ++next) {
    const std::uint32_t left = next - 1, right = next;
    const Picture::Region &source = picture_.regions[left], &target = picture_.regions[right];
    if (!source.may_merge || !target.may_merge || source.size_mib + target.size_mib > most_mib)
      continue;
    if (is_paused_[left] != 0 || is_paused_[right] != 0) continue;
    if (std::min(source.size_mib, target.size_mib) > most_mib / kSmallPart) continue;
    // They are a pair in the next pass too, whatever is under way for them.
    ++next;
    stays_[left] = stays_[right] = 1;
    if (orders.size() == limits_.merges || !IsAtRest(left) || !IsAtRest(right)) continue;
    if (std::ranges::is_permutation(source.replicas(), target.replicas())) {
      orders.push_back({.kind = Order::Kind::kMerge, .region = left});
      is_ordered_[left] = is_ordered_[right] = 1;
    } else if (const auto move = source.size_mib <= target.size_mib ? Approach(left, right)
                                                                    : Approach(right, left)) {
      Count(*move);
      orders.push_back(*move);
    }
  }
  return orders;
}

std::vector<Order> Planner::Scatter() {
  std::vector<Order> orders;
  std::size_t unsettled = 0;
  for (std::uint32_t place = 0; place < picture_.regions.size(); ++place) {
    const Picture::Region& region = picture_.regions[place];
    if (region.scatter == 0 || stays_[place] != 0) continue;
    stays_[place] = 1;
    if (unsettled == kMostScattered || !IsAtRest(place)) continue;
    const auto rank = [&](StoreIndex store) {
      return SeededRandom(std::uint64_t{region.scatter} << 16 | store).Next();
    };
    Order best{.kind = Order::Kind::kReplace, .region = place};
    std::uint64_t gain = 0;
    for (const StoreIndex from : region.replicas()) {
      for (const StoreIndex to : targets_) {
        if (rank(to) <= rank(from) || rank(to) - rank(from) <= gain) continue;
        if (IsOn(region, to) || LosesZone(region, from, to)) continue;
        gain = rank(to) - rank(from);
        best.from = from;
        best.to = to;
      }
    }
    if (gain > 0) ++unsettled;
    if (gain == 0 || loads_[best.to].mib_in >= limits_.mib) continue;
    Count(best);
    orders.push_back(best);
  }
  return orders;
}

}  // namespace rutile::schedule
