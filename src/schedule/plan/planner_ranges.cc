// The parts of Planner that handle key ranges: colocating the regions of affinity groups, merging
// small adjacent regions, and scattering the children of a large split.

#include <algorithm>
#include <optional>

#include "base/random.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {
namespace {

// By default, the smaller of two merging regions has at most 1/kSmallDivisor of the size limit.
constexpr std::uint32_t kSmallDivisor = 4;
// Limits the regions that move or wait to be scattered in one pass.
constexpr std::size_t kMaxScattered = 1024;
// Limits the operators of one Colocate() call.
constexpr std::size_t kMaxColocated = 256;

bool HasStore(std::span<const ClusterView::StoreIndex> stores, ClusterView::StoreIndex store) {
  return std::ranges::count(stores, store) > 0;
}

}  // namespace

bool Planner::IsIdle(std::uint32_t index) const {
  const ClusterView::Region& region = view_.regions[index];
  return has_operator_[index] == 0 && !region.is_changing && !region.spans_rules &&
         region.count == region.voters + fitter_.Score(region).learners &&
         std::ranges::all_of(region.replicas(),
                             [this](StoreIndex store) { return CanLead(store); });
}

std::optional<Operator> Planner::MoveToward(std::uint32_t index, std::uint32_t neighbor) const {
  const ClusterView::Region &region = view_.regions[index], &other = view_.regions[neighbor];
  const auto is_allowed = [&](const Operator& op) {
    if (!CanTakeReplica(op.to) || !HasAddQuota(op.to) || !HasRemoveQuota(op.from)) return false;
    const Fit fit = fitter_.Score(After(region, op));
    return fit.voters == region.voters && fit >= fitter_.Score(region);
  };
  for (const StoreIndex from : region.voter_stores()) {
    for (const StoreIndex to : other.voter_stores()) {
      if (HasStore(other.voter_stores(), from) || HasStore(region.voter_stores(), to)) continue;
      // A learner on the target store trades roles with the voter.
      Operator op{.kind = Operator::Kind::kReplace, .region = index, .from = from, .to = to};
      if (region.IsOn(to)) op.kind = Operator::Kind::kDemote;
      if (is_allowed(op)) return op;
    }
  }
  for (const StoreIndex from : region.learner_stores()) {
    for (const StoreIndex to : other.learner_stores()) {
      if (HasStore(other.learner_stores(), from) || region.IsOn(to)) continue;
      const Operator op{
          .kind = Operator::Kind::kAddLearner, .region = index, .from = from, .to = to};
      if (is_allowed(op)) return op;
    }
  }
  return std::nullopt;
}

std::optional<Operator> Planner::TransferToward(std::uint32_t index, std::uint32_t neighbor) const {
  const ClusterView::Region& region = view_.regions[index];
  const StoreIndex from = region.leader_store(), to = view_.regions[neighbor].leader_store();
  const bool votes = HasStore(region.voter_stores(), to);
  if (from == to || !votes || !IsLive(from) || !CanLead(to)) return std::nullopt;
  if (fitter_.LeaderRank(region, to) < fitter_.LeaderRank(region, from)) return std::nullopt;
  return Operator{.kind = Operator::Kind::kLead, .region = index, .from = from, .to = to};
}

void Planner::ScanAffinities() {
  for (const auto [anchor, end] : view_.affinities) {
    double weight = 0;
    for (std::uint32_t index = anchor; index < end; ++index) {
      affinity_members_[index].anchor = anchor;
      weight += WeightOf(view_.regions[index]);
      if (end - anchor > 1) is_pinned_[index] = 1;
    }
    affinity_members_[anchor].leader_weight = weight;
  }
}

std::optional<std::uint32_t> Planner::AnchorOf(std::uint32_t region) const {
  const auto member = affinity_members_.find(region);
  if (member == affinity_members_.end()) return std::nullopt;
  return member->second.anchor;
}

std::vector<Operator> Planner::Colocate() {
  const auto is_settled = [this](std::uint32_t index) {
    return has_operator_[index] == 0 && !view_.regions[index].is_changing;
  };
  std::vector<Operator> ops;
  for (const auto [anchor, end] : view_.affinities) {
    // The other regions wait for the anchor, so that they are not copied twice.
    if (!is_settled(anchor)) continue;
    for (std::uint32_t index = anchor + 1; index < end && ops.size() < kMaxColocated; ++index) {
      if (!is_settled(index) || is_paused_[index] != 0) continue;
      std::optional<Operator> op;
      if (moves_ < limits_.moves && IsIdle(anchor) && IsIdle(index)) op = MoveToward(index, anchor);
      if (!op) op = TransferToward(index, anchor);
      if (!op) continue;
      RecordInfluence(*op);
      ops.push_back(*op);
    }
  }
  return ops;
}

std::vector<Operator> Planner::Merge(std::uint32_t max_mib) {
  if (limits_.merges == 0 || limits_.merge_mib == 0U) return {};
  const std::uint64_t small_mib = limits_.merge_mib.value_or(max_mib / kSmallDivisor);
  std::vector<Operator> ops;
  for (std::uint32_t next = 1; next < view_.regions.size(); ++next) {
    const std::uint32_t left = next - 1, right = next;
    const ClusterView::Region &source = view_.regions[left], &target = view_.regions[right];
    if (!source.may_merge || !target.may_merge || source.size_mib + target.size_mib > max_mib)
      continue;
    if (is_paused_[left] != 0 || is_paused_[right] != 0) continue;
    if (AnchorOf(left) != AnchorOf(right) || kept_end_keys_.contains(left)) continue;
    if (std::min(source.size_mib, target.size_mib) > small_mib) continue;
    // The two are paired even if they cannot merge yet, so that the next pass forms the same pairs.
    ++next;
    is_pinned_[left] = is_pinned_[right] = 1;
    if (ops.size() == limits_.merges || !IsIdle(left) || !IsIdle(right)) continue;
    if (std::ranges::is_permutation(source.voter_stores(), target.voter_stores()) &&
        std::ranges::is_permutation(source.learner_stores(), target.learner_stores())) {
      ops.push_back({.kind = Operator::Kind::kMerge, .region = left});
      has_operator_[left] = has_operator_[right] = 1;
    } else if (AnchorOf(left)) {
      continue;  // Colocate() brings them together.
    } else if (const auto move = source.size_mib <= target.size_mib ? MoveToward(left, right)
                                                                    : MoveToward(right, left)) {
      RecordInfluence(*move);
      ops.push_back(*move);
    }
  }
  return ops;
}

std::vector<Operator> Planner::Scatter() {
  std::vector<Operator> ops;
  std::size_t unsettled = 0;
  for (std::uint32_t index = 0; index < view_.regions.size(); ++index) {
    const ClusterView::Region& region = view_.regions[index];
    if (region.scatter == 0 || is_pinned_[index] != 0) continue;
    is_pinned_[index] = 1;
    if (unsettled == kMaxScattered || !IsIdle(index)) continue;
    const auto rank = [&](StoreIndex store) {
      return SeededRandom(std::uint64_t{region.scatter} << 16 | store).Next();
    };
    Operator best{.kind = Operator::Kind::kReplace, .region = index};
    std::uint64_t gain = 0;
    for (const StoreIndex from : region.voter_stores()) {
      for (const StoreIndex to : targets_) {
        if (rank(to) <= rank(from) || rank(to) - rank(from) <= gain) continue;
        if (region.IsOn(to) || !fitter_.AllowsMove(region, from, to)) continue;
        gain = rank(to) - rank(from);
        best.from = from;
        best.to = to;
      }
    }
    if (gain > 0) ++unsettled;
    // Store limits do not apply, because importers scatter empty regions and wait for that.
    if (gain == 0 || loads_[best.to].mib_in >= kMaxMibInFlight) continue;
    RecordInfluence(best);
    ops.push_back(best);
  }
  return ops;
}

}  // namespace rutile::schedule
