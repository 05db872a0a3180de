#include "sim/workloads/coprocessor_read.h"

#include <set>
#include <utility>

#include "api/testing/coprocessor_cache.h"
#include "client/routing/region_cursor.h"
#include "client/txn/lock_resolver.h"
#include "cop/query.h"
#include "proto/coprocessor.pb.h"

namespace rutile::sim {
namespace {

// The state of one RunCoprocessorRead(). Its pending request keeps it alive.
class CoprocessorReader : public std::enable_shared_from_this<CoprocessorReader> {
 public:
  using Done = std::function<void(const Result<std::vector<std::string>>&)>;

  CoprocessorReader(std::shared_ptr<client::TxnCore> core, CoprocessorRead read, Done done)
      : core_(std::move(core)),
        deadline_(core_->NewDeadline()),
        done_(std::move(done)),
        rest_(std::move(read)) {}

  void ReadNextPage() {
    if (rest_.range.empty()) return done_(std::move(results_));
    coprocessor::Request request;
    request.set_tp(cop::Request::kDag);
    request.set_data(rest_.plan);
    request.set_start_ts(rest_.at.value());
    request.set_paging_size(rest_.page_rows);
    request.add_ranges();
    if (rest_.must_be_latest) request.mutable_context()->set_isolation_level(kvrpcpb::RCCheckTS);
    request.mutable_context()->set_stale_read(core_->txn_options().follower_reads);
    for (const client::Timestamp start : bypassed_) {
      request.mutable_context()->add_resolved_locks(start.value());
    }
    core_->Send<coprocessor::Response>(
        {.method = "Coprocessor",
         .effect = client::RequestSpec::Effect::kNone,
         .deadline = deadline_,
         .is_end_key = rest_.is_descending},
        rest_.is_descending ? rest_.range.upper : rest_.range.lower, std::move(request),
        [self = shared_from_this()](const client::Route& route, coprocessor::Request* attempt) {
          const KeyRange part = self->rest_.range.Intersect(TxnRangeOf(route));
          attempt->mutable_ranges(0)->set_start(part.lower);
          attempt->mutable_ranges(0)->set_end(part.upper);
          self->lookup_ = self->rest_.cache->Offer(route.region.value(), attempt);
        },
        [self = shared_from_this()](const Result<coprocessor::Response>& reply,
                                    const client::Route& route) {
          if (!reply.ok()) return self->done_(reply.status());
          self->OnResponse(self->rest_.cache->Complete(self->lookup_, reply.value()), route);
        });
  }

 private:
  void OnResponse(const coprocessor::Response& response, const client::Route& route) {
    if (!response.other_error().empty()) {
      return done_(Status(Code::kInvalidArgument, response.other_error()));
    }
    if (response.has_locked()) return Resolve(client::ToEncounteredLock(response.locked()));
    results_.push_back(response.data());
    const KeyRange covered = response.has_range() ? KeyRange{.lower = response.range().start(),
                                                             .upper = response.range().end()}
                                                  : rest_.range.Intersect(TxnRangeOf(route));
    if (rest_.is_descending) {
      rest_.range.upper = covered.lower;
    } else {
      rest_.range.lower = covered.upper;
    }
    ReadNextPage();
  }

  void Resolve(const client::EncounteredLock& lock) {
    client::ResolveLocks(
        core_, {lock}, rest_.at, deadline_,
        [self = shared_from_this()](const Result<client::ResolveLocksResult>& result) {
          if (!result.ok()) return self->done_(result.status());
          self->bypassed_.insert(result.value().bypassed.begin(), result.value().bypassed.end());
          if (!result.value().is_blocked()) return self->ReadNextPage();
          self->core_->RetryAfterBackoff(
              &self->backoff_, self->deadline_, [self] { self->ReadNextPage(); },
              [self] { self->done_(Status(Code::kDeadlineExceeded, "a row stayed locked")); });
        });
  }

  const std::shared_ptr<client::TxnCore> core_;
  const Instant deadline_;
  const Done done_;
  CoprocessorRead rest_;                       // Its range has the keys that are still to be read.
  std::set<client::Timestamp> bypassed_;       // The transactions whose locks it may ignore.
  rpc::CoprocessorCacheModel::Lookup lookup_;  // It belongs to the latest attempt.
  Backoff backoff_ = core_->NewBackoff();
  std::vector<std::string> results_;
};

}  // namespace

void RunCoprocessorRead(std::shared_ptr<client::TxnCore> core, CoprocessorRead read,
                        std::function<void(const Result<std::vector<std::string>>&)> done) {
  std::make_shared<CoprocessorReader>(std::move(core), std::move(read), std::move(done))
      ->ReadNextPage();
}

KeyRange TxnRangeOf(const client::Route& route) { return client::RegionCursor({}, {}).Clip(route); }

}  // namespace rutile::sim
