#include "kv/lock/region_resolver.h"

#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::kv {
namespace {

// The number of locks per scan, and so the maximum number of keys that one command resolves.
constexpr std::size_t kBatchLocks = 256;

}  // namespace

void RegionResolver::Run(TxnKv& kv, const store::RequestHeader& header, TxnStatuses statuses,
                         TxnDone<txn::Outcome> done, KeyFilter filter) {
  if (statuses.empty()) return done(txn::Outcome());
  const std::shared_ptr<RegionResolver> self(
      new RegionResolver(kv, header, std::move(statuses), std::move(done), std::move(filter)));
  self->ScanNextBatch();
}

void RegionResolver::RollBackPessimistic(TxnKv& kv, const store::RequestHeader& header,
                                         mvcc::Timestamp start, mvcc::Timestamp for_update,
                                         TxnDone<txn::Outcome> done, KeyFilter filter) {
  const std::shared_ptr<RegionResolver> self(new RegionResolver(
      kv, header, {{start, mvcc::Timestamp()}}, std::move(done), std::move(filter)));
  self->pessimistic_up_to_ = for_update;
  self->ScanNextBatch();
}

void RegionResolver::ScanNextBatch() {
  const std::size_t limit = RUTILE_BUGGIFY("buggify store: a batch of one lock") ? 1 : kBatchLocks;
  mvcc::LockScan scan{.lower = next_, .limit = limit};
  for (const auto& [start, commit] : statuses_) scan.starts.insert(scan.starts.end(), start);
  kv_.ScanLocks(header_, std::move(scan),
                [self = shared_from_this(), limit](TxnReply<std::vector<mvcc::KeyIsLocked>> reply) {
                  if (auto* error = std::get_if<store::RegionError>(&reply)) {
                    return self->done_(std::move(*error));
                  }
                  if (auto* status = std::get_if<Status>(&reply)) {
                    return self->done_(std::move(*status));
                  }
                  self->OnLocks(std::get<std::vector<mvcc::KeyIsLocked>>(reply), limit);
                });
}

void RegionResolver::OnLocks(const std::vector<mvcc::KeyIsLocked>& locks, std::size_t limit) {
  at_end_ = locks.size() < limit;
  RUTILE_SOMETIMES(!at_end_, "store: resolving a region's locks takes more than one batch");
  if (!at_end_) next_ = locks.back().key + '\0';
  for (const mvcc::KeyIsLocked& locked : locks) {
    const bool is_pessimistic = locked.lock.kind == mvcc::Lock::Kind::kPessimistic;
    if (pessimistic_up_to_ && !is_pessimistic) continue;
    if (filter_ && !filter_(locked.key)) continue;
    found_[locked.lock.start_ts].push_back(locked.key);
  }
  ResolveNext();
}

void RegionResolver::ResolveNext() {
  if (found_.empty()) {
    if (!at_end_) return ScanNextBatch();
    return done_(txn::Outcome());
  }
  auto one = found_.extract(found_.begin());
  auto done = [self = shared_from_this()](TxnReply<txn::Outcome> reply) {
    self->OnResolved(std::move(reply));
  };
  std::vector<std::string>& keys = one.mapped();
  if (pessimistic_up_to_) {
    return kv_.PessimisticRollback(
        header_,
        {.keys = std::move(keys), .start_ts = one.key(), .for_update_ts = *pessimistic_up_to_},
        std::move(done));
  }
  kv_.Resolve(
      header_,
      {.keys = std::move(keys), .start_ts = one.key(), .commit_ts = statuses_.at(one.key())},
      std::move(done));
}

void RegionResolver::OnResolved(TxnReply<txn::Outcome> reply) {
  if (auto* error = std::get_if<store::RegionError>(&reply)) return done_(std::move(*error));
  if (auto* status = std::get_if<Status>(&reply)) return done_(std::move(*status));
  auto& outcome = std::get<txn::Outcome>(reply);
  if (!outcome.errors.empty()) return done_(std::move(outcome));
  ResolveNext();
}

}  // namespace rutile::kv
