#include "client/watch/snapshot_reader.h"

#include <limits>
#include <utility>
#include <variant>

#include "client/txn/txn_reads.h"

namespace rutile::client {
namespace {

Status InitialStateError(const TxnError& error) {
  Code code = Code::kUnavailable;
  if (error.code == TxnCode::kRolledBack) code = Code::kOutOfRange;
  if (error.code == TxnCode::kRefused) code = Code::kFailedPrecondition;
  if (error.code == TxnCode::kInternal) code = Code::kInternal;
  return Status(code, code == Code::kOutOfRange ? Reason::kBelowSafePoint : error.reason,
                "cannot read the initial state: " + error.message);
}

}  // namespace

SnapshotReader::SnapshotReader(std::shared_ptr<TxnCore> core, KeyRange range, std::uint64_t ts,
                               Duration max_outage)
    : core_(std::move(core)),
      ts_(ts),
      max_outage_(max_outage),
      page_size_(std::make_shared<PageSize>(core_->txn_options().batch_bytes, /*keys_only=*/false)),
      remaining_(std::move(range)) {}

void SnapshotReader::Read(const Done& done) {
  is_busy_ = true;
  ReadUntil(core_->Now() + max_outage_, done);
}

void SnapshotReader::ReadUntil(Instant deadline, const Done& done) {
  ReadPage(core_, ts_, {.from = remaining_->lower, .to = remaining_->upper},
           std::numeric_limits<std::size_t>::max(), page_size_,
           [weak = weak_from_this(), deadline, done](TxnResult<Page> result) {
             const auto self = weak.lock();
             if (self == nullptr) return;
             if (const auto* error = std::get_if<TxnError>(&result)) {
               Status status = InitialStateError(*error);
               if (status.code() != Code::kUnavailable || self->core_->Now() >= deadline) {
                 return done(std::move(status));
               }
               return self->core_->executor().PostAfter(self->core_->txn_options().backoff_max,
                                                        [weak, deadline, done] {
                                                          if (const auto alive = weak.lock())
                                                            alive->ReadUntil(deadline, done);
                                                        });
             }
             Page& page = std::get<Page>(result);
             if (page.next) {
               self->remaining_->lower = *std::move(page.next);
             } else {
               self->remaining_.reset();
             }
             std::vector<Change> pairs;
             pairs.reserve(page.pairs.size());
             for (auto& [key, value] : page.pairs) {
               pairs.push_back({.key = std::move(key), .value = std::move(value)});
             }
             self->is_busy_ = false;
             done(std::move(pairs));
           });
}

}  // namespace rutile::client
