#include "kv/txn/shared_range_removal.h"

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/bulk/txn_value_filter.h"
#include "kv/changes/timestamped_writes.h"
#include "kv/gc/safe_point.h"
#include "kv/raw/raw_value.h"
#include "kv/txn/range_removal.h"
#include "mvcc/types.h"

namespace rutile::kv {
namespace {

// Returns the encoded transactional key whose long value is this entry of the default CF, or an
// empty view if the entry is a raw pair. The cursor may omit blobs.
Result<std::string_view> OwnerOfEntry(const engine::Cursor& entry, const engine::Snapshot& snapshot,
                                      TxnValueFilter& filter) {
  const std::string_view key = codec::UserKey(entry.key());
  std::string_view suffix = key;
  if (!codec::DecodeMemcomparable(&suffix) || suffix.size() != engine::kVersionBytes) {
    return std::string_view();
  }
  const std::string_view owner = key.substr(0, key.size() - suffix.size());
  std::optional<std::string> blob;
  if (entry.value().empty()) {
    RUTILE_ASSIGN_OR_RETURN(const bool has_owner, filter.HasOwner(entry.key()));
    if (has_owner) return owner;
    RUTILE_ASSIGN_OR_RETURN(blob, snapshot.Get(engine::ColumnFamily::kDefault, entry.key()));
    // A key that is newer than the snapshot must stay.
    if (!blob) return std::string_view();
  }
  const std::string_view value = blob ? *blob : entry.value();
  // Few transactional values end as a raw one does, so most need no lookup.
  if (DecodeRawValue(value).ok()) {
    if (value.size() <= mvcc::kShortValueMaxBytes) return std::string_view();
    RUTILE_ASSIGN_OR_RETURN(const bool is_value, filter.Matches(entry.key(), value));
    if (!is_value) return std::string_view();
  }
  return owner;
}

// Collects the deletions of the long values of whole keys, up to a size.
class ValueDeletions {
 public:
  explicit ValueDeletions(std::size_t max_bytes) : max_bytes_(max_bytes) {}

  // Adds the next entry of the default CF; see OwnerOfEntry(). Returns false if it belongs to the
  // next batch.
  bool Add(std::string_view key, std::string_view owner) {
    if (owner.empty()) {
      adjacent_ = 0;
      return true;
    }
    if (owner != owner_) {
      owner_ = owner;
      adjacent_ = 0;
      is_full_ = bytes_ >= max_bytes_;
      if (is_full_) return false;
    }
    if (++adjacent_ > kMaxAdjacent) {
      deletions_.back().kind = store::Mutation::Kind::kDeleteRange;
      deletions_.back().value = std::string(key) + '\0';
      return true;
    }
    deletions_.push_back({.kind = store::Mutation::Kind::kDelete, .key = std::string(key)});
    bytes_ += key.size();
    return true;
  }

  // Returns the encoded key at which the next batch starts, or an empty string after the last.
  std::string next() const { return is_full_ ? owner_ : std::string(); }
  std::vector<store::Mutation>& deletions() { return deletions_; }

 private:
  // A key may have any number of values. Beyond this many in a row, one range covers the rest.
  static constexpr std::size_t kMaxAdjacent = 256;

  const std::size_t max_bytes_;
  std::vector<store::Mutation> deletions_;
  std::size_t bytes_ = 0;
  std::string owner_;         // The owner of the last value.
  std::size_t adjacent_ = 0;  // The number of its values since the last raw pair.
  bool is_full_ = false;
};

// One call of RemoveAmongRawKeys(). Its pending callback keeps it alive, and its steps run one at a
// time.
class SharedRangeRemoval : public std::enable_shared_from_this<SharedRangeRemoval> {
 public:
  SharedRangeRemoval(SharedRangeRemovalDeps deps, store::RequestHeader header, KeyRange range,
                     TxnDone<RangeRemoved> done)
      : deps_(std::move(deps)),
        header_(std::move(header)),
        rest_(std::move(range)),
        done_(std::move(done)) {
    header_.from_follower = false;
    header_.stale = false;
  }

  // Pins the term and the epoch, because only this leader's raw writes are watched.
  void Start() {
    const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(header_.region);
    if (!state || !state->is_leader) return AwaitLeadership();
    if (header_.term.IsZero()) header_.term = state->term;
    if (!header_.epoch) header_.epoch = state->region->epoch;
    if (deps_.timestamped_writes == nullptr) return FindRawKey();
    watch_ = std::make_shared<RawWriteTracker::Watch>(
        RawWriteTracker::Watch{.region = header_.region, .range = rest_});
    Task later = [self = shared_from_this()] { self->Post(&SharedRangeRemoval::FindRawKey); };
    if (deps_.timestamped_writes->raw_writes().Start(watch_, std::move(later))) FindRawKey();
  }

 private:
  using Step = void (SharedRangeRemoval::*)();
  // It gets a key of the default CF and its OwnerOfEntry(), and returns whether to go on.
  using Visitor = UniqueFunction<bool(std::string_view key, std::string_view owner)>;

  // A step may scan, which the apply threads must not.
  void Post(Step step) {
    deps_.executor.Post([self = shared_from_this(), step] { (self.get()->*step)(); });
  }

  // A read waits for an election as a write does, and fails with the error that the client needs.
  void AwaitLeadership() {
    deps_.store.Read(header_, [self = shared_from_this()](const store::ReadView*,
                                                          const store::RegionError* error) {
      if (error != nullptr) return self->Finish(*error);
      self->Post(&SharedRangeRemoval::Start);
    });
  }

  void FindRawKey() {
    Scan(
        [this](std::string_view /*key*/, std::string_view owner) {
          has_raw_key_ = owner.empty();
          return !has_raw_key_;
        },
        &SharedRangeRemoval::OnChecked);
  }

  void OnChecked() {
    if (has_raw_key_ || (watch_ && !deps_.timestamped_writes->raw_writes().TrySeal(*watch_))) {
      watch_ = nullptr;
      return Post(&SharedRangeRemoval::ReadBatch);
    }
    deps_.propose(header_, rest_, RemovalCommand(rest_),
                  [self = shared_from_this()](TxnReply<RangeRemoved> reply) {
                    self->Finish(std::move(reply));
                  });
  }

  void ReadBatch() {
    // A value that is written after the scan loses its lock or record, and then only takes space.
    // That is not worth waiting for, so the removal also goes on without a fence.
    fence_ = deps_.scheduler.TryFence({rest_});
    batch_.emplace(max_batch_bytes_);
    Scan([this](std::string_view key, std::string_view owner) { return batch_->Add(key, owner); },
         &SharedRangeRemoval::DeleteBatch);
  }

  void DeleteBatch() {
    const std::string next = batch_->next();
    const KeyRange part{.lower = rest_.lower, .upper = next.empty() ? rest_.upper : next};
    store::Command command = RemovalCommand(part);
    std::erase_if(command.mutations, [](const store::Mutation& mutation) {
      return mutation.family == engine::ColumnFamily::kDefault;
    });
    for (store::Mutation& value : batch_->deletions())
      command.mutations.push_back(std::move(value));
    deps_.propose(header_, part, std::move(command),
                  [self = shared_from_this(), next](TxnReply<RangeRemoved> reply) {
                    self->OnDeleted(std::move(reply), next);
                  });
  }

  void OnDeleted(TxnReply<RangeRemoved> reply, const std::string& next) {
    const auto* error = std::get_if<store::RegionError>(&reply);
    if (error != nullptr && std::holds_alternative<store::RaftEntryTooLarge>(*error) &&
        max_batch_bytes_ > 1) {
      max_batch_bytes_ /= 2;
    } else if (!std::holds_alternative<RangeRemoved>(reply) || next.empty()) {
      return Finish(std::move(reply));
    } else {
      rest_.lower = next;
      has_deleted_ = true;
    }
    Post(&SharedRangeRemoval::ReadBatch);
  }

  // Visits the default CF within `rest_` in one snapshot, and then runs `then`.
  void Scan(Visitor visit, Step then) {
    deps_.store.Read(
        header_, [self = shared_from_this(), visit = std::move(visit), then,
                  next = codec::DataKey(rest_.lower)](const store::ReadView* view,
                                                      const store::RegionError* error) mutable {
          if (view == nullptr) return self->Finish(*error);
          if (auto outside = RangeOutside(view->region, self->rest_)) {
            return self->Finish(*std::move(outside));
          }
          const Result<bool> is_done = self->ScanSome(*view, visit, &next);
          if (view->time_slice->WasInterrupted(is_done.status())) return view->time_slice->Yield();
          if (!is_done.ok()) {
            return self->Finish(
                store::MakeDamageRetryable(view->region, TxnReply<RangeRemoved>(is_done.status())));
          }
          if (!is_done.value()) return view->time_slice->Yield();
          (self.get()->*then)();
        });
  }

  // Scans from the engine key `*next`, which it advances. Returns false if it needs another time
  // slice.
  Result<bool> ScanSome(const store::ReadView& view, Visitor& visit, std::string* next) const {
    if (!batch_) {
      RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata, ReadRegionMetadata(view));
      RUTILE_SOMETIMES(metadata.raw_keys == RawKeys::kNone,
                       "store: a range is dropped without a scan for raw keys");
      if (metadata.raw_keys == RawKeys::kNone) return true;
    }
    TxnValueFilter filter(view.snapshot);
    const auto entries = view.snapshot.NewIterator(engine::ColumnFamily::kDefault,
                                                   {.lower = *next,
                                                    .upper = codec::DataEndKey(rest_.upper),
                                                    .max_skipped = view.time_slice->max_skipped(),
                                                    .is_bulk = true,
                                                    .omits_blobs = true});
    for (entries->Seek(*next); entries->Valid(); entries->Next()) {
      next->assign(entries->key());
      view.time_slice->CountRecord(next->size() + entries->value().size());
      RUTILE_ASSIGN_OR_RETURN(const std::string_view owner,
                              OwnerOfEntry(*entries, view.snapshot, filter));
      if (!visit(codec::UserKey(*next), owner)) return true;
      next->push_back('\0');
      if (view.time_slice->IsExhausted()) return false;
    }
    if (engine::IsInterrupted(entries->status())) return false;
    RUTILE_RETURN_IF_ERROR(entries->status());
    return true;
  }

  void Finish(TxnReply<RangeRemoved> reply) {
    watch_ = nullptr;
    fence_ = nullptr;
    const auto* error = std::get_if<store::RegionError>(&reply);
    if (error == nullptr || !has_deleted_) return done_(std::move(reply));
    // Any other region error would promise that the request has had no effect.
    done_(
        store::RegionError(store::Undetermined{.reason = "only a part of the range was deleted (" +
                                                         ToString(*error) + "); delete it again"}));
  }

  const SharedRangeRemovalDeps deps_;
  store::RequestHeader header_;
  KeyRange rest_;  // The part of the range that is not deleted yet.
  TxnDone<RangeRemoved> done_;
  std::shared_ptr<RawWriteTracker::Watch> watch_;
  bool has_raw_key_ = false;
  // The remaining fields are used only if the range has raw keys.
  std::shared_ptr<const std::vector<KeyRange>> fence_;  // See TxnScheduler::TryFence().
  std::optional<ValueDeletions> batch_;
  std::size_t max_batch_bytes_ = std::size_t{128} << 10;
  bool has_deleted_ = false;
};

}  // namespace

void RemoveAmongRawKeys(SharedRangeRemovalDeps deps, const store::RequestHeader& header,
                        KeyRange range, TxnDone<RangeRemoved> done) {
  std::make_shared<SharedRangeRemoval>(std::move(deps), header, std::move(range), std::move(done))
      ->Start();
}

}  // namespace rutile::kv
