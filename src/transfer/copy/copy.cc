#include "transfer/copy/copy.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "job/gc_barrier.h"
#include "transfer/copy/expiry.h"
#include "transfer/copy/segments.h"
#include "transfer/copy/session.h"
#include "transfer/copy/state.h"
#include "transfer/copy/txn_side.h"

namespace rutile::copy {
namespace {

// Segments differ in size, so each job needs several. They are also the unit of the progress bar.
constexpr std::size_t kSegmentsPerJob = 8;
constexpr std::size_t kMaxWantedSegments = 512;
constexpr std::uint64_t kMaxRereadBytes = std::uint64_t{64} << 20;

// One run of a copy, from the earlier state to the final one. Not thread-safe.
class Run {
 public:
  Run(const Options& options, const Session& session)
      : options_(options),
        session_(session),
        source_(session.source.get()),
        destination_(session.destination.get()),
        file_(options.is_dry_run ? nullptr : session.file.get()),
        state_{.identity = session.identity},
        report_{.state_path = session.state_path} {}

  Result<Report> Execute(std::optional<State> earlier) {
    const bool replaces_follower =
        earlier && earlier->follow && !earlier->follow->is_stopped && options_.replaces_follower;
    if (replaces_follower) earlier->follow.reset();
    if (earlier && earlier->follow) {
      if (!options_.overwrites) {
        return Status(Code::kFailedPrecondition,
                      report_.state_path +
                          " belongs to a copy with --follow; nothing was written. Pass --follow to "
                          "resume it, or --overwrite to copy once and discard anything that others "
                          "have written to the destination");
      }
      earlier.reset();
    }
    RUTILE_ASSIGN_OR_RETURN(report_.is_resumed, Resume(earlier));
    Status status = report_.is_resumed ? Status() : Begin(earlier);
    const bool is_resumable = status.ok() && file_ != nullptr;
    if (is_resumable && replaces_follower) {
      job::GcBarrier(source_->cluster(), session_.FollowService(), Duration(), job::IgnoreNote)
          .Release();
    }
    if (status.ok()) status = RunPasses();
    if (is_resumable && status.code() == Code::kAlreadyExists) {
      // No range has this checksum, so the next run is refused too.
      state_.destination = Checksum{.bytes = 1};
      if (options_.is_raw) static_cast<void>(Save());
      return status;
    }
    if (!status.ok() && is_resumable && session_.ownership->lost().ok() &&
        !client::IsOtherCluster(status)) {
      if (!options_.overwrites && session_.RecordDestination(options_, &state_))
        static_cast<void>(Save());
      return status.WithMessage(std::string(status.message()) +
                                "; run the same command again to resume the copy");
    }
    if (safe_point_ && !(options_.is_dry_run && report_.is_resumed)) safe_point_->Release();
    RUTILE_RETURN_IF_ERROR(status);
    return report_;
  }

  Result<State> ExecuteToFollow(const std::optional<State>& earlier, const InitialCopy& plan) {
    plan_ = &plan;
    state_.timestamp = plan.timestamp;
    state_.follow = FollowState{.position = {.checkpoint = plan.timestamp}};
    if (!options_.is_raw) static_cast<TxnSide&>(*source_).ReadAt(plan.timestamp);
    if (plan.resumes) {
      Continue(*earlier);
    } else {
      RUTILE_RETURN_IF_ERROR(DivideRange());
      if (!plan.owns_destination) RUTILE_RETURN_IF_ERROR(CheckDestination(earlier));
      RUTILE_RETURN_IF_ERROR(session_.CheckSourceIsIntact(options_));
    }
    RUTILE_RETURN_IF_ERROR(Save());
    Passes passes(*source_, *destination_, state_.segments);
    RUTILE_RETURN_IF_ERROR(Transfer(passes));
    // Raw keys differ wherever they have been written since, until the feed has been replayed.
    if (!options_.is_raw) RUTILE_RETURN_IF_ERROR(Verify(passes));
    state_.segments.clear();
    state_.destination.reset();
    const Totals totals = passes.totals();
    if (totals.mismatches.empty()) {
      work_.on_note(fmt::format("copied the range: read {} pairs, wrote {}, deleted {} keys",
                                totals.pairs, totals.written_pairs, totals.deleted_keys));
      return state_;
    }
    // The next run must notice the mismatch, as after a plain copy.
    state_.follow.reset();
    state_.destination = Checksum();
    RUTILE_RETURN_IF_ERROR(Save());
    return Status(
        Code::kFailedPrecondition,
        fmt::format("after the initial copy, the sides differ in the range that starts at "
                    "{}. {}",
                    client::DisplayKey(totals.mismatches.front().range.lower),
                    kSnapshotMismatchAdvice));
  }

 private:
  // Protects the source's transactional keys at `timestamp`, and reads them there from now on.
  Status HoldSnapshot(std::uint64_t timestamp) {
    safe_point_.emplace(source_->cluster(), fmt::format("copy-{}", timestamp),
                        options_.safe_point_ttl, work_.on_note);
    RUTILE_RETURN_IF_ERROR(safe_point_->Hold(timestamp).WithContext("the source"));
    work_.check = [this] { return safe_point_->Check(); };
    static_cast<TxnSide&>(*source_).ReadAt(timestamp);
    report_.timestamp = state_.timestamp = timestamp;
    return {};
  }

  void Continue(const State& earlier) {
    is_continued_ = true;
    state_.segments = earlier.segments;
    if (earlier.OnlyAdds(options_.is_raw) && !options_.overwrites) state_.destination = Checksum();
    if (!earlier.destination || !options_.overwrites) return;
    // The flag is new, and what it should discard may be in the finished segments too.
    for (Segment& segment : state_.segments) segment.next = segment.range.lower;
  }

  // Takes over an unfinished run if possible, and returns whether it did.
  Result<bool> Resume(const std::optional<State>& earlier) {
    if (!earlier || earlier->segments.empty()) return false;
    if (!options_.is_raw) {
      const Status held = HoldSnapshot(earlier->timestamp);
      if (held.code() == Code::kOutOfRange) {
        safe_point_->Release();
        if (options_.overwrites) return false;
        return Status(Code::kFailedPrecondition,
                      "GC has passed the timestamp of the interrupted copy. If nothing else has "
                      "written to the destination since, pass --overwrite to continue at a new "
                      "timestamp, which writes only what differs");
      }
      RUTILE_RETURN_IF_ERROR(held);
    }
    RUTILE_RETURN_IF_ERROR(session_.CheckDestinationIsUnchanged(options_, *earlier));
    Continue(*earlier);
    work_.on_note("resuming the copy that " + report_.state_path + " records");
    RUTILE_RETURN_IF_ERROR(Save());
    return true;
  }

  Status Begin(const std::optional<State>& earlier) {
    if (!options_.is_raw) {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, source_->cluster().GetTimestamp());
      RUTILE_RETURN_IF_ERROR(HoldSnapshot(now));
    }
    RUTILE_RETURN_IF_ERROR(DivideRange());
    if (options_.only_verifies) return {};
    RUTILE_RETURN_IF_ERROR(CheckDestination(earlier));
    RUTILE_RETURN_IF_ERROR(session_.CheckSourceIsIntact(options_));
    if (!session_.reverses || !safe_point_ || file_ == nullptr) return Save();
    // The opposite copy writes to the source until the claim, so the snapshot must follow that.
    RUTILE_RETURN_IF_ERROR(session_.Claim(options_));
    safe_point_->Release();
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, source_->cluster().GetTimestamp());
    RUTILE_RETURN_IF_ERROR(HoldSnapshot(now));
    return Save();
  }

  Status DivideRange() {
    RUTILE_ASSIGN_OR_RETURN(std::vector<KeyRange> regions,
                            source_->DivideAtRegions(options_.range));
    const Result<std::vector<KeyRange>> ranges = DivideRanges(
        *source_, std::move(regions), std::min(kSegmentsPerJob * work_.threads, kMaxWantedSegments),
        [this] { return work_.process->Now(); });
    RUTILE_RETURN_IF_ERROR(ranges.status().WithContext("reading the source"));
    state_.segments = NewSegments(ranges.value());
    return {};
  }

  Status CheckDestination(const std::optional<State>& earlier) {
    if (options_.overwrites) return {};
    if (earlier) return session_.CheckDestinationIsUnchanged(options_, *earlier);
    if (!options_.is_raw) state_.destination = Checksum();
    const Result<std::optional<std::string>> key = destination_->FirstKey(options_.range);
    RUTILE_RETURN_IF_ERROR(key.status().WithContext("reading the destination"));
    was_empty_ = !key.value();
    if (was_empty_) return {};
    return Status(
        Code::kFailedPrecondition,
        fmt::format("the destination already has keys in the range, such as {}, and there is no "
                    "{} from an earlier run; nothing was written. Pass that run's --state (for a "
                    "migration, its --dir), or "
                    "--overwrite to replace these keys and delete those that the source lacks",
                    client::DisplayKey(*key.value()), report_.state_path));
  }

  Status RunPasses() {
    Passes passes(*source_, *destination_, state_.segments);
    if (!options_.only_verifies) RUTILE_RETURN_IF_ERROR(Transfer(passes));
    if (!options_.is_dry_run) RUTILE_RETURN_IF_ERROR(Verify(passes));
    // This proves that GC has not affected any read.
    if (safe_point_) RUTILE_RETURN_IF_ERROR(safe_point_->Hold(state_.timestamp));
    report_.totals = passes.totals();
    if (report_.totals.pairs == 0 && !report_.is_resumed) {
      work_.on_note(
          "warning: the source has no keys of this kind in the range; check --keys, the range and "
          "its --format");
    }
    if (file_ == nullptr) return {};
    state_.segments.clear();
    state_.destination = report_.totals.destination_checksum;
    // A snapshot does not change, so a mismatch is another writer's. The next run must notice it.
    if (!options_.is_raw && !report_.totals.mismatches.empty()) state_.destination = Checksum();
    state_.first_expiry = FirstExpiry();
    RUTILE_RETURN_IF_ERROR(Save());
    if (fingerprints_ != nullptr) {
      RUTILE_RETURN_IF_ERROR(fingerprints_->EndRun(reads_all_keys_, options_.preserves_ttls));
    }
    session_.ownership->Finish();
    return session_.ownership->lost();
  }

  // Returns a Unix time before which no key of the destination expires, or zero if none ever does.
  std::uint64_t FirstExpiry() const {
    if (!options_.preserves_ttls && session_.earlier) return session_.earlier->first_expiry;
    // The keys of a mismatch may have a TTL that the source no longer shows.
    if (options_.is_raw && report_.is_resumed && !report_.totals.mismatches.empty()) {
      return started_at_;
    }
    const std::uint64_t ttl = report_.totals.min_ttl_seconds;
    if (ttl >= kNoTtl - started_at_) return 0;
    // Keys whose expiry times are within twice the tolerance can count as equal.
    return started_at_ + ttl -
           static_cast<std::uint64_t>(ToMilliseconds(2 * kExpiryTolerance) / 1000);
  }

  // Returns the destination's pairs that this run may replace, or null if it may replace any.
  const Fingerprints* EarlierPairs() const {
    if (session_.fingerprints) return &*session_.fingerprints;
    const bool only_adds = state_.OnlyAdds(options_.is_raw) || (was_empty_ && plan_ == nullptr);
    return only_adds ? &no_pairs_ : nullptr;
  }

  Status Transfer(Passes& passes) {
    if (safe_point_) {
      work_.on_note(fmt::format(
          "reading at timestamp {}; after an interruption, the service safe point {} holds back "
          "the source's GC for {} s",
          state_.timestamp, safe_point_->service(),
          ToMilliseconds(options_.safe_point_ttl) / 1000));
    }
    reads_all_keys_ = std::ranges::all_of(
        state_.segments, [](const Segment& one) { return one.next == one.range.lower; });
    if (const Fingerprints* own = EarlierPairs()) passes.Expect(*own);
    if (fingerprints_ != nullptr) {
      RUTILE_RETURN_IF_ERROR(fingerprints_->BeginRun(EarlierPairs()));
      passes.RecordInto(fingerprints_);
    }
    if (options_.ingests && (was_empty_ || state_.OnlyAdds(options_.is_raw))) {
      RUTILE_ASSIGN_OR_RETURN(const bool is_tikv, destination_->cluster().IsTikv());
      if (!is_tikv) passes.AllowIngestion();
    }
    Status status = TransferAndSave(passes);
    if (status.code() != Code::kAlreadyExists || options_.is_raw || !is_continued_) return status;
    return status.WithMessage(
        std::string(status.message()) +
        ". The key may also be the copy's own, if the last run ended before it could "
        "record it, and the source has deleted its range since");
  }

  Status SaveProgress(const Passes& passes) {
    state_.segments = passes.segments();
    return Save();
  }

  Status TransferAndSave(Passes& passes) {
    const auto save = [&] { return SaveProgress(passes); };
    RUTILE_RETURN_IF_ERROR(passes.Transfer(work_, save, options_.is_dry_run));
    return save();
  }

  // Checksums miss values that have changed places, which cannot happen between a snapshot and its
  // first copy.
  Status Verify(Passes& passes) {
    const bool is_first_copy = was_empty_ && !options_.is_raw;
    const std::uint64_t max_bytes =
        is_first_copy || options_.trusts_checksums ? kMaxRereadBytes : UINT64_MAX;
    RUTILE_RETURN_IF_ERROR(passes.Verify(work_, max_bytes));
    // Each further round needs another deletion or import in a segment that is being copied again.
    while (passes.RewindSourceChanges()) {
      work_.on_note(
          "the source has deleted a range or imported keys meanwhile; copying the differences");
      state_.destination.reset();  // The copy no longer only adds keys.
      RUTILE_RETURN_IF_ERROR(SaveProgress(passes));
      RUTILE_RETURN_IF_ERROR(TransferAndSave(passes));
      RUTILE_RETURN_IF_ERROR(passes.Verify(work_, max_bytes));
    }
    return {};
  }

  // The first call claims the destination, because a state lets a later run skip the checks.
  Status Save() {
    if (file_ == nullptr) return {};
    if (!session_.ownership->is_claimed()) session_.SetPhase(kIncompletePhase);
    RUTILE_RETURN_IF_ERROR(session_.Claim(options_));
    if (!state_.segments.empty()) state_.first_expiry = session_.ExpirySoFar();
    return plan_ != nullptr ? plan_->save(state_) : file_->Save(EncodeState(state_));
  }

  std::uint64_t UnixNow() const { return work_.process->WallMillis() / 1000; }

  const Options& options_;
  const Session& session_;
  job::WorkOptions work_ = options_.work;
  const std::uint64_t started_at_ = UnixNow();
  ClusterSide* const source_;
  ClusterSide* const destination_;
  job::StateFile* const file_;                // It is null if the run writes nothing.
  const InitialCopy* plan_ = nullptr;         // It is null in a plain copy.
  std::optional<job::GcBarrier> safe_point_;  // Only a plain copy of transactional keys has one.
  bool was_empty_ = false;  // This run has found no key in the destination's range.
  bool reads_all_keys_ = false;
  bool is_continued_ = false;  // The segments come from an earlier run.
  const Fingerprints no_pairs_;
  FingerprintFiles* const fingerprints_ =
      file_ == nullptr ? nullptr : session_.fingerprint_files.get();
  State state_;
  Report report_;
};

}  // namespace

Result<Report> Copy(const Options& options) {
  RUTILE_ASSIGN_OR_RETURN(const Session session, Session::Open(options, /*follows=*/false));
  return Run(options, session).Execute(session.earlier);
}

Result<State> CopyToFollow(const Options& options, const Session& session,
                           const std::optional<State>& earlier, const InitialCopy& plan) {
  return Run(options, session).ExecuteToFollow(earlier, plan);
}

}  // namespace rutile::copy
