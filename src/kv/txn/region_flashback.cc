#include "kv/txn/region_flashback.h"

#include <optional>
#include <utility>

#include "codec/crc64.h"
#include "codec/fields.h"
#include "kv/gc/safe_point.h"
#include "mvcc/changed_keys.h"
#include "mvcc/lock_scan.h"
#include "store/apply/command.h"
#include "txn/actions/flashback.h"

namespace rutile::kv {
namespace {

// The limits of one command: its number of keys, and the size of the restored values.
constexpr std::size_t kBatchKeys = 256;
constexpr std::size_t kBatchBytes = std::size_t{1} << 20;
// The number of records that one scan step reads before it yields the thread.
constexpr std::size_t kMaxScanRecords = 4096;

}  // namespace

void RegionFlashback::Prepare(Deps deps, const store::RequestHeader& header, Request request,
                              Done done) {
  const std::shared_ptr<RegionFlashback> self(
      new RegionFlashback(deps, header, std::move(request), std::move(done)));
  // Validate the request before the region starts rejecting other requests.
  self->Read(
      [self](const store::ReadView&, const RegionMetadata& metadata) -> std::optional<Completion> {
        if (Status status = self->Validate(metadata); !status.ok()) return status;
        return std::nullopt;
      },
      [self] { self->SetStage(FlashbackState::Stage::kBegun, [self] { self->RollBackLocks(); }); });
}

void RegionFlashback::Run(Deps deps, const store::RequestHeader& header, Request request,
                          Done done) {
  if (request.commit_ts <= request.start_ts) {
    return done(Status(Code::kInvalidArgument,
                       "the commit timestamp of a flashback must be above its start timestamp, " +
                           ToString(request.start_ts)));
  }
  const std::shared_ptr<RegionFlashback> self(
      new RegionFlashback(deps, header, std::move(request), std::move(done)));
  self->Read(
      [self](const store::ReadView& view,
             const RegionMetadata& metadata) -> std::optional<Completion> {
        if (Status status = self->Validate(metadata); !status.ok()) return status;
        if (metadata.flashback.start_ts == self->request_.start_ts) {
          if (metadata.flashback.stage == FlashbackState::Stage::kFinished &&
              metadata.flashback.request_digest == self->Digest()) {
            return TxnScheduler::Finished();
          }
          if (metadata.flashback.stage == FlashbackState::Stage::kPrepared) return std::nullopt;
        }
        return store::RegionError(store::FlashbackNotPrepared{view.region.id});
      },
      [self] { self->FindChangedKeys(); });
}

Status RegionFlashback::Validate(const RegionMetadata& metadata) const {
  if (request_.version.IsZero() || request_.version >= request_.start_ts) {
    return Status(Code::kInvalidArgument, "the flashback version " + ToString(request_.version) +
                                              " must be nonzero and below its start timestamp, " +
                                              ToString(request_.start_ts));
  }
  return mvcc::CheckSafePoint(request_.version, metadata.safe_point);
}

std::uint64_t RegionFlashback::Digest() const {
  return codec::Crc64(
      codec::EncodeFields(request_.lower, request_.upper, request_.version, request_.commit_ts));
}

void RegionFlashback::Read(ReadStep step, Task then) {
  deps_.store.Read(
      header_, [self = shared_from_this(), step = std::move(step), then = std::move(then)](
                   const store::ReadView* view, const store::RegionError* error) mutable {
        if (view == nullptr) return self->done_(*error);
        // A step may scan for long, and cannot be interrupted.
        if (view->time_slice->is_first()) return view->time_slice->Yield();
        const Result<RegionMetadata> metadata = ReadRegionMetadata(*view);
        if (!metadata.ok()) return self->done_(metadata.status());
        std::optional<Completion> completion = step(*view, metadata.value());
        if (completion) {
          return self->done_(store::MakeDamageRetryable(view->region, *std::move(completion)));
        }
        self->deps_.executor.Post(std::move(then));
      });
}

void RegionFlashback::SetStage(FlashbackState::Stage stage, UniqueFunction<void()> then) {
  const std::optional<store::LeaseState> lease_state = deps_.store.GetLeaseState(header_.region);
  if (!lease_state) return done_(store::RegionError(store::RegionNotFound{header_.region}));
  store::Command command;
  command.mutations.push_back(
      {.kind = store::Mutation::Kind::kSetFlashback,
       .family = engine::ColumnFamily::kMeta,
       .key = lease_state->region->start_key,
       .value = EncodeFlashback(
           {.start_ts = request_.start_ts, .stage = stage, .request_digest = Digest()})});
  deps_.store.Write(
      header_, std::move(command),
      [self = shared_from_this(), then = std::move(then)](store::WriteOutcome outcome) mutable {
        if (auto* error = std::get_if<store::RegionError>(&outcome)) {
          return self->done_(std::move(*error));
        }
        self->deps_.executor.Post(std::move(then));
      });
}

void RegionFlashback::RollBackLocks() {
  const auto keys = std::make_shared<std::vector<std::string>>();
  Read(
      [self = shared_from_this(), keys](const store::ReadView& view,
                                        const RegionMetadata&) -> std::optional<Completion> {
        const Result<std::vector<mvcc::KeyIsLocked>> locks = mvcc::ScanLocks(
            view.snapshot,
            {.lower = self->request_.lower, .upper = self->request_.upper, .limit = kBatchKeys},
            store::BoundsOf(view.region));
        if (!locks.ok()) return locks.status();
        for (const mvcc::KeyIsLocked& lock : locks.value()) {
          // A key with a shared lock appears once per holder.
          if (keys->empty() || keys->back() != lock.key) keys->push_back(lock.key);
        }
        return std::nullopt;
      },
      [self = shared_from_this(), keys] { self->OnLocks(std::move(*keys)); });
}

void RegionFlashback::OnLocks(std::vector<std::string> keys) {
  if (keys.empty()) {
    return SetStage(FlashbackState::Stage::kPrepared, [self = shared_from_this()] {
      self->deps_.scheduler.memory_locks().Drop(self->header_.region);
      // The lock waiters retry and get FlashbackInProgress.
      self->deps_.locks.OnLocksRemoved(self->header_.region);
      self->done_(TxnScheduler::Finished());
    });
  }
  std::vector<std::string> latched = keys;
  deps_.scheduler.Run(
      header_, std::move(latched),
      [keys = std::move(keys)](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        RUTILE_ASSIGN_OR_RETURN(txn::Outcome outcome, txn::RollBackLocks(reader, keys));
        return TxnScheduler::Plan{.changes = std::move(outcome.changes)};
      },
      [self = shared_from_this()](Completion completion) {
        if (!std::holds_alternative<TxnScheduler::Finished>(completion)) {
          return self->done_(std::move(completion));
        }
        self->RollBackLocks();
      },
      {.flashback = request_.start_ts});
}

void RegionFlashback::FindChangedKeys() {
  Read(
      [self = shared_from_this()](const store::ReadView& view,
                                  const RegionMetadata& metadata) -> std::optional<Completion> {
        const mvcc::ChangeScan scan{.lower = self->next_,
                                    .upper = self->request_.upper,
                                    .after = self->request_.version,
                                    .until = self->request_.commit_ts,
                                    .max_keys = kBatchKeys,
                                    .max_records = kMaxScanRecords,
                                    .hint_epoch = metadata.hint_epoch};
        Result<mvcc::ChangeScanResult> found =
            mvcc::FindChanges(view.snapshot, scan, store::BoundsOf(view.region));
        if (!found.ok()) return found.status();
        self->keys_ = std::move(found.value().keys);
        self->next_ = std::move(found.value().next);
        self->at_end_ = self->next_.empty();
        return std::nullopt;
      },
      [self = shared_from_this()] { self->RestoreKeys(); });
}

void RegionFlashback::RestoreKeys() {
  if (keys_.empty()) {
    if (!at_end_) return FindChangedKeys();
    return SetStage(FlashbackState::Stage::kFinished,
                    [self = shared_from_this()] { self->done_(TxnScheduler::Finished()); });
  }
  const auto written = std::make_shared<std::size_t>(0);
  deps_.scheduler.Run(
      header_, keys_,
      [self = shared_from_this(), written](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        RUTILE_ASSIGN_OR_RETURN(txn::FlashbackOutcome result,
                                txn::Flashback(reader, {.keys = self->keys_,
                                                        .version = self->request_.version,
                                                        .start_ts = self->request_.start_ts,
                                                        .commit_ts = self->request_.commit_ts,
                                                        .max_bytes = kBatchBytes}));
        *written = result.done;
        return TxnScheduler::Plan{.changes = std::move(result.outcome.changes)};
      },
      [self = shared_from_this(), written](Completion completion) {
        if (!std::holds_alternative<TxnScheduler::Finished>(completion)) {
          return self->done_(std::move(completion));
        }
        self->keys_.erase(self->keys_.begin(),
                          self->keys_.begin() + static_cast<std::ptrdiff_t>(*written));
        self->deps_.executor.Post([self] { self->RestoreKeys(); });
      },
      {.flashback = request_.start_ts, .reads_values = true});
}

}  // namespace rutile::kv
