#include "placement/rules/policy.h"

#include <algorithm>

namespace rutile::placement {
namespace {

bool SatisfiesConstraint(const Labels& labels, const LabelConstraint& constraint) {
  const auto label = labels.find(constraint.key);
  const bool exists = label != labels.end();
  const bool is_listed = exists && std::ranges::count(constraint.values, label->second) > 0;
  switch (constraint.op) {
    case LabelConstraint::Op::kIn: return is_listed;
    case LabelConstraint::Op::kNotIn: return !is_listed;
    case LabelConstraint::Op::kExists: return exists;
    case LabelConstraint::Op::kNotExists: break;
  }
  return !exists;
}

}  // namespace

bool ReplicaRule::Matches(const Labels& labels) const {
  for (const auto& [key, value] : labels) {
    // As in PD, these labels reserve a store for the rules that mention them.
    const bool reserves = key == "engine" || key == "exclusive" || key.starts_with('$');
    if (reserves && std::ranges::count(constraints, key, &LabelConstraint::key) == 0) return false;
  }
  return std::ranges::all_of(constraints, [&labels](const LabelConstraint& constraint) {
    return SatisfiesConstraint(labels, constraint);
  });
}

}  // namespace rutile::placement
