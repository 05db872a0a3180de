#include "node/bootstrap/run_history.h"

#include <algorithm>

namespace rutile::node {

RunHistory RunHistory::CoveringAllBefore(std::uint64_t now_ms) {
  RunHistory history;
  history.floor_ = std::max(history.floor_, now_ms);
  return history;
}

bool RunHistory::Covers(const RunMark& mark) const {
  const auto run = std::ranges::find(runs_, mark.run, &RunMark::run);
  return run == runs_.end() ? mark.sequence < floor_ : mark.sequence <= run->sequence;
}

void RunHistory::BeginRun(std::uint64_t run) {
  runs_.push_back({.run = run, .sequence = runs_.empty() ? floor_ : latest().sequence + 1});
  if (runs_.size() <= kMaxRuns) return;
  floor_ = runs_.front().sequence + 1;
  runs_.erase(runs_.begin());
}

}  // namespace rutile::node
