#include "mvcc/duplicates.h"

#include <utility>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {

Result<std::optional<Duplicate>> DuplicateFinder::Step(const engine::Snapshot& snapshot,
                                                       engine::Cursor& writes) {
  const std::optional<VersionKeyParts> parts = SplitVersionKey(writes.key());
  if (!parts) return Status(Code::kCorruption, "a write record's key has no timestamp");
  if (parts->lock_key != lock_key_) {
    lock_key_ = parts->lock_key;
    state_ = State::kNoVersion;
  }
  const Timestamp commit_ts = parts->timestamp;
  if (state_ == State::kNoVersion && commit_ts <= min_commit_ts_) state_ = State::kDone;
  if (state_ != State::kDone) {
    RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(writes.value()));
    if (write.kind == Write::Kind::kDelete) {
      state_ = State::kDone;
    } else if (write.kind == Write::Kind::kPut) {
      Version version{.commit_ts = commit_ts, .write = std::move(write)};
      if (state_ == State::kOnePut) {
        // Report the newest put first. The cursor does not advance, so the next step reports the
        // current record.
        state_ = State::kReporting;
        return Report(snapshot, newest_);
      }
      if (state_ == State::kReporting) {
        if (commit_ts <= min_commit_ts_) state_ = State::kDone;
        writes.Next();
        return Report(snapshot, version);
      }
      newest_ = std::move(version);
      state_ = State::kOnePut;
    }
  }
  writes.Next();
  return std::optional<Duplicate>();
}

Result<std::optional<Duplicate>> DuplicateFinder::Report(const engine::Snapshot& snapshot,
                                                         const Version& version) const {
  Duplicate duplicate{.commit_ts = version.commit_ts};
  RUTILE_ASSIGN_OR_RETURN(duplicate.key, UserKeyOf(lock_key_));
  if (!key_only_) {
    RUTILE_ASSIGN_OR_RETURN(duplicate.value,
                            Reader(snapshot).LoadValue(duplicate.key, version.write));
  }
  return std::optional<Duplicate>(std::move(duplicate));
}

}  // namespace rutile::mvcc
