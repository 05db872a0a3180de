#include "sim/checkers/gc_notice_checker.h"

#include <fmt/core.h>

#include "api/txn/txn_safe_point.h"

namespace rutile::sim {

void GcNoticeChecker::RecordSafePoint(const placement::State& state, Duration now) {
  const std::uint64_t announced = rpc::TxnSafePoint(state);
  if (announced_at_.empty() || announced > announced_at_.rbegin()->first)
    announced_at_.emplace(announced, now);
}

std::optional<std::string> GcNoticeChecker::Check(mvcc::Timestamp safe_point, Duration now) const {
  if (notice_ == Duration() || safe_point.IsZero()) return std::nullopt;
  const auto announced = announced_at_.lower_bound(safe_point.value());
  if (announced != announced_at_.end() && now - announced->second >= notice_ / 2)
    return std::nullopt;
  return "transactions below " + ToString(safe_point) +
         " are rejected, but this safe point was announced to clients " +
         (announced == announced_at_.end()
              ? "at no time"
              : fmt::format("at most {} ms ago", ToMilliseconds(now - announced->second)));
}

}  // namespace rutile::sim
