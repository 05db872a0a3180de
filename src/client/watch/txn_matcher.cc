#include "client/watch/txn_matcher.h"

namespace rutile::client {
namespace {

std::size_t MatcherBytes(const TxnMatcher::Row& row) {
  return sizeof row + 2 * row.key().size() + row.value().size() + row.old_value().size();
}

// TiKV repeats a prewrite without its value when a heartbeat rewrites the lock.
bool MayLackValue(const TxnMatcher::Row& prewrite) {
  return prewrite.op_type() == TxnMatcher::Row::PUT && prewrite.value().empty();
}

}  // namespace

bool TxnMatcher::Add(Row row, std::vector<Row>* committed) {
  if (row.type() == cdcpb::Event::PREWRITE) {
    AddPrewrite(std::move(row));
    return true;
  }
  if (row.type() == cdcpb::Event::INITIALIZED) {
    is_initialized_ = true;
    for (const Row& outcome : std::exchange(early_outcomes_, {})) {
      bytes_ -= MatcherBytes(outcome);
      Finish(outcome, committed);  // Without a prewrite, the scan has sent the committed row.
    }
    return true;
  }
  const bool is_commit = row.type() == cdcpb::Event::COMMIT;
  if (is_initialized_) return Finish(row, committed) || !is_commit;
  const auto prewrite = prewrites_.find({row.start_ts(), row.key()});
  if (prewrite != prewrites_.end() && !MayLackValue(prewrite->second)) {
    return Finish(row, committed);
  }
  bytes_ += MatcherBytes(row);
  early_outcomes_.push_back(std::move(row));
  return true;
}

void TxnMatcher::AddPrewrite(Row row) {
  const auto [it, is_new] = prewrites_.try_emplace({row.start_ts(), row.key()});
  Row& kept = it->second;
  if (!is_new) {
    // A pipelined transaction can write a key again, in a later generation.
    if (row.generation() < kept.generation()) return;
    if (row.generation() == kept.generation() && MayLackValue(row)) return;
    bytes_ -= MatcherBytes(kept);
  }
  bytes_ += MatcherBytes(row);
  kept = std::move(row);
}

bool TxnMatcher::Finish(const Row& outcome, std::vector<Row>* committed) {
  auto node = prewrites_.extract({outcome.start_ts(), outcome.key()});
  if (node.empty()) return false;
  bytes_ -= MatcherBytes(node.mapped());
  if (outcome.type() != cdcpb::Event::COMMIT) return true;
  Row& row = committed->emplace_back(std::move(node.mapped()));
  row.set_type(cdcpb::Event::COMMITTED);
  row.set_commit_ts(outcome.commit_ts());
  return true;
}

}  // namespace rutile::client
