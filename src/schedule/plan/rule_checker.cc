#include "schedule/plan/rule_checker.h"

#include <algorithm>
#include <tuple>

namespace rutile::schedule {

RuleChecker::RuleChecker(const Deps& deps, std::uint32_t index, const ClusterView::Region& region)
    : deps_(deps),
      index_(index),
      region_(region),
      demand_(deps.fitter.DemandOf(region_.policy)),
      fit_(deps.fitter.Score(region_)) {}

std::optional<RuleChecker::Choice> RuleChecker::Repair() const {
  const StoreIndex lost = FindLost(region_.voter_stores());
  const bool has_surplus = region_.voters > demand_.voters && !region_.spans_rules &&
                           (demand_.wanted_voters == demand_.voters || demand_.uses_all_stores);
  if (lost != ClusterView::kNoStore && has_surplus) return Removal(lost);
  if (const std::optional<Choice> choice = FillVoter(lost)) return choice;
  const StoreIndex lost_learner = FindLost(region_.learner_stores());
  if (const std::optional<Choice> choice = FillLearner(lost_learner)) return choice;
  // A learner is not part of any quorum, so it is removed even without a replacement.
  if (lost_learner != ClusterView::kNoStore) return Removal(lost_learner);
  return RemoveOrphan();
}

std::optional<RuleChecker::Choice> RuleChecker::FillVoter(StoreIndex lost) const {
  std::optional<Choice> best;
  const bool is_enough = region_.voters >= demand_.wanted_voters;
  // A live replica on a decommissioning store still serves, so missing voters are added first.
  if (lost != ClusterView::kNoStore && (is_enough || !deps_.view.stores[lost].IsLive())) {
    TryTargets(Operator::Kind::kReplace, lost, &best);
  } else if (!is_enough) {
    TryTargets(Operator::Kind::kAdd, ClusterView::kNoStore, &best);
  } else if (fit_.voters < demand_.wanted_voters && !region_.spans_rules) {
    for (const StoreIndex from : region_.voter_stores())
      TryTargets(Operator::Kind::kReplace, from, &best);
  }
  return best && best->fit.voters > fit_.voters ? best : std::nullopt;
}

std::optional<RuleChecker::Choice> RuleChecker::FillLearner(StoreIndex lost) const {
  if (fit_.learners == demand_.learners || region_.spans_rules) return std::nullopt;
  std::optional<Choice> best;
  const auto is_filled = [&] {
    return best && best->fit.filled() == std::pair(fit_.voters, fit_.learners + 1);
  };
  if (AreVotersLive() && fit_.voters == demand_.voters && demand_.IsSatisfiable()) {
    for (const StoreIndex from : region_.voter_stores()) {
      Try({.kind = Operator::Kind::kDemote, .from = from}, /*must_wait=*/false, &best);
    }
    if (is_filled()) return best;
  }
  TryTargets(Operator::Kind::kAddLearner, lost, &best);
  if (!is_filled() && AreVotersLive() && fit_.voters == region_.voters) {
    // A voter may be on the only store that suits the learner.
    for (const StoreIndex from : region_.voter_stores())
      TryTargets(Operator::Kind::kDemote, from, &best);
  }
  return is_filled() ? best : std::nullopt;
}

std::optional<RuleChecker::Choice> RuleChecker::RemoveOrphan() const {
  // An orphan can also be in the way of a missing replica.
  const bool is_due =
      fit_.voters >= demand_.wanted_voters || region_.count == region_.stores.size();
  if (!is_due || !demand_.IsSatisfiable() || region_.spans_rules || !AreVotersLive())
    return std::nullopt;
  const auto rank = [this](const Choice& choice) {
    const StoreIndex from = choice.op.from;
    return std::tuple(deps_.view.stores[from].has_unhealthy_disk, choice.fit,
                      from != region_.leader_store(), deps_.level_of(from));
  };
  const bool removes_voter = region_.voters > demand_.voters;
  if (!removes_voter && !deps_.view.rules_own_learners) return std::nullopt;
  std::optional<Choice> best;
  for (const StoreIndex from : removes_voter ? region_.voter_stores() : region_.learner_stores()) {
    const Choice choice = Removal(from);
    if (choice.fit.filled() == fit_.filled() && (!best || rank(choice) > rank(*best)))
      best = choice;
  }
  return best;
}

std::optional<RuleChecker::Choice> RuleChecker::Spread() const {
  const bool is_repaired = fit_.voters == region_.voters && fit_.voters >= demand_.wanted_voters;
  if (!is_repaired || region_.spans_rules || !AreVotersLive()) return std::nullopt;
  if (fit_.isolation < demand_.best_isolation) {
    if (const std::optional<Choice> choice = MoveVoterApart()) return choice;
  }
  const BoundPolicy& policy = deps_.fitter.PolicyAt(region_.policy);
  const bool lacks_learner = fit_.learners < demand_.learners && demand_.IsSatisfiable();
  if (!lacks_learner && !policy.MayBeTrapped(region_.voter_stores())) return std::nullopt;
  // The search is expensive, and the rules may confine thousands of regions to one zone.
  Shape shape(region_.policy, {});
  for (std::size_t i = 0; i < region_.count; ++i) {
    const StoreIndex store = region_.stores[i];
    shape.second.emplace(i < region_.voters, policy.RulesFor(store), policy.WidestDomainOf(store));
  }
  if (deps_.dead_ends.contains(shape)) return std::nullopt;
  std::optional<Choice> choice = Improve();
  if (!choice) choice = MakeWay();
  if (!choice) deps_.dead_ends.insert(std::move(shape));
  return choice;
}

std::optional<RuleChecker::Choice> RuleChecker::Improve() const {
  const std::optional<Choice> choice = FillLearner(ClusterView::kNoStore);
  return choice ? choice : MoveVoterApart();
}

std::optional<RuleChecker::Choice> RuleChecker::MakeWay() const {
  std::optional<Choice> best;
  const auto consider = [&](const Operator& op, bool must_wait) {
    const ClusterView::Region moved = After(region_, op);
    const RuleChecker next(deps_, index_, moved);
    const bool keeps_fit =
        next.fit_.filled() == fit_.filled() && next.fit_.isolation >= fit_.isolation;
    if (keeps_fit && next.Improve()) Try(op, must_wait, &best);
  };
  // A learner that serves no rule must not be copied to another store.
  const std::size_t movable =
      region_.count == fit_.voters + fit_.learners ? region_.count : region_.voters;
  const auto is_taken = [this](StoreIndex store) { return region_.IsOn(store); };
  for (const TargetClass& targets : deps_.targets) {
    const bool must_wait = std::ranges::all_of(targets.open, is_taken);
    const std::vector<StoreIndex>& stores = must_wait ? targets.stores : targets.open;
    const auto to = std::ranges::find_if_not(stores, is_taken);
    for (std::size_t i = 0; to != stores.end() && i < movable && !best; ++i) {
      const auto kind = i < region_.voters ? Operator::Kind::kReplace : Operator::Kind::kAddLearner;
      consider({.kind = kind, .from = region_.stores[i], .to = *to}, must_wait);
    }
    for (const StoreIndex learner : region_.replicas().first(movable).subspan(region_.voters)) {
      if (best || std::ranges::count(targets.stores, learner) == 0) continue;
      for (const StoreIndex voter : region_.voter_stores()) {
        consider({.kind = Operator::Kind::kDemote, .from = voter, .to = learner},
                 /*must_wait=*/false);
      }
    }
  }
  return best;
}

std::optional<RuleChecker::Choice> RuleChecker::MoveVoterApart() const {
  std::optional<Choice> best;
  for (const Operator::Kind kind : {Operator::Kind::kReplace, Operator::Kind::kDemote}) {
    for (const StoreIndex from : region_.voter_stores()) TryTargets(kind, from, &best);
    if (best && best->fit.filled() >= fit_.filled() && best->fit.isolation > fit_.isolation)
      return best;
    // A learner may be on the only store that would help, and then it trades roles with a voter.
    if (fit_.learners == 0) break;
  }
  return std::nullopt;
}

void RuleChecker::TryTargets(Operator::Kind kind, StoreIndex from,
                             std::optional<Choice>* best) const {
  const auto try_first = [&](const TargetClass& targets, const auto& is_wanted) {
    for (const auto* stores : {&targets.open, &targets.stores}) {
      const auto to = std::ranges::find_if(*stores, is_wanted);
      if (to != stores->end())
        return Try({.kind = kind, .from = from, .to = *to}, stores != &targets.open, best);
    }
  };
  const bool promotes = kind != Operator::Kind::kAddLearner && region_.count > region_.voters;
  for (const TargetClass& targets : deps_.targets) {
    try_first(targets, [this](StoreIndex store) { return !region_.IsOn(store); });
    if (!promotes) continue;
    try_first(targets, [this](StoreIndex store) {
      return std::ranges::count(region_.learner_stores(), store) > 0;
    });
  }
}

void RuleChecker::Try(Operator op, bool must_wait, std::optional<Choice>* best) const {
  op.region = index_;
  const auto level = [this](StoreIndex store) {
    return store == ClusterView::kNoStore ? 0 : deps_.level_of(store);
  };
  // A store with a learner is preferred, because it already has the data.
  const auto rank = [&](const Choice& one) {
    return std::tuple(one.fit, !one.must_wait, region_.IsOn(one.op.to),
                      one.op.from != region_.leader_store(), level(one.op.from) - level(one.op.to));
  };
  const Choice choice{
      .op = op, .fit = deps_.fitter.Score(After(region_, op)), .must_wait = must_wait};
  if (!*best || rank(choice) > rank(**best)) *best = choice;
}

ClusterView::StoreIndex RuleChecker::FindLost(std::span<const StoreIndex> stores) const {
  StoreIndex lost = ClusterView::kNoStore;
  for (const StoreIndex index : stores) {
    const ClusterView::Store& store = deps_.view.stores[index];
    if (!store.Stays() && (lost == ClusterView::kNoStore || !store.IsLive())) lost = index;
  }
  return lost;
}

bool RuleChecker::AreVotersLive() const {
  return std::ranges::all_of(region_.voter_stores(), [this](StoreIndex store) {
    return deps_.view.stores[store].IsLive();
  });
}

RuleChecker::Choice RuleChecker::Removal(StoreIndex from) const {
  const Operator op{.kind = Operator::Kind::kRemove, .region = index_, .from = from};
  return {.op = op, .fit = deps_.fitter.Score(After(region_, op))};
}

}  // namespace rutile::schedule
