#include "sim/checkers/gc_notice_checker.h"

#include <fmt/core.h>

#include "rpc/services/txn/txn_safe_point.h"

namespace rutile::sim {

void NoticeJudge::Hear(const placement::State& state, Duration now) {
  const std::uint64_t told = rpc::TxnSafePoint(state);
  if (heard_.empty() || told > heard_.rbegin()->first) heard_.emplace(told, now);
}

std::optional<std::string> NoticeJudge::Judge(mvcc::Timestamp safe_point, Duration now) const {
  if (notice_ == Duration() || safe_point.IsZero()) return std::nullopt;
  const auto told = heard_.lower_bound(safe_point.value());
  if (told != heard_.end() && now - told->second >= notice_ / 2) return std::nullopt;
  return "transactions below " + ToString(safe_point) +
         " are refused, of which clients were told " +
         (told == heard_.end()
              ? "nothing"
              : fmt::format("{} ms ago at most", ToMilliseconds(now - told->second)));
}

}  // namespace rutile::sim
