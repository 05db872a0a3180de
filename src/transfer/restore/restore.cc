#include "transfer/restore/restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/printable.h"
#include "codec/crc64.h"
#include "codec/integers.h"
#include "crypto/digest.h"
#include "job/ownership.h"
#include "job/retry.h"
#include "transfer/backup/progress_records.h"
#include "transfer/fence/fence.h"
#include "transfer/repository/verify.h"
#include "transfer/restore/state_restore.h"
#include "transfer/restore/target.h"

namespace rutile::backup {
namespace {

// Tells the operator how to proceed after a restore has failed halfway.
std::string AdviceAfter(const Status& failure) {
  if (failure.code() == Code::kCorruption) {
    return "find an intact backup with `rutile backup verify`, and restore that into an empty "
           "cluster with --at";
  }
  std::string advice = "run the same command again to resume";
  const bool is_value = failure.reason() == Reason::kValueTooLarge;
  if (!is_value && failure.reason() != Reason::kEntryTooLarge) return advice;
  return fmt::format("raise {} to what the old cluster had, and {}",
                     is_value ? "max-value-bytes" : "max-entry-bytes", advice);
}

Status NoMatchingKey(Repository& repository, const RestorePlan& plan) {
  return Status(Code::kNotFound,
                "nothing was restored: " + repository.storage().location() +
                    " has no matching key as of " + FormatTimestamp(plan.at) +
                    "; check --at, --prefix, --start, --end, --keys and --keyspace");
}

// What some parts contain. That of the leading finished parts is the checkpoint.
struct Tally {
  std::uint64_t parts = 0;
  std::uint64_t expired = 0;
  std::uint64_t unmapped = 0;
  std::array<copy::Checksum, 2> sums = {};  // They are indexed by `is_raw`.

  void Add(const Tally& other) {
    parts += other.parts;
    expired += other.expired;
    unmapped += other.unmapped;
    for (const std::size_t i : {0U, 1U}) sums[i].Add(other.sums[i]);
  }
  // Returns the fields in the order in which they are stored, as varints.
  auto Fields() {
    return std::array{&parts,         &expired,       &unmapped,          &sums[0].crc64_xor,
                      &sums[0].pairs, &sums[0].bytes, &sums[1].crc64_xor, &sums[1].pairs,
                      &sums[1].bytes};
  }
};

// Executes a RestorePlan. It checks the files and the target, pre-splits regions, writes the parts
// of the RowSource on worker threads, and verifies the result.
class Restorer {
 public:
  Restorer(job::Cluster& cluster, RestoreTarget& target, Repository& repository,
           const RestoreOptions& options, const RestorePlan& plan,
           const std::vector<RewriteRule>& rules, std::function<Status()> before_writing)
      : before_writing_(std::move(before_writing)),
        cluster_(cluster),
        target_(target),
        repository_(repository),
        options_(options),
        plan_(plan),
        rules_(rules),
        source_(repository, plan, rules),
        ownership_(cluster, record_, options.work.on_note) {}

  Result<RestoreResult> Run() {
    RUTILE_RETURN_IF_ERROR(Prepare());
    Status status = WriteAndVerify();
    if (status.code() == Code::kAlreadyExists || client::IsOtherCluster(status)) return status;
    RUTILE_RETURN_IF_ERROR(ownership_.lost());
    if (!status.ok()) {
      return status.WithMessage(
          fmt::format("{}; some keys may be restored: {}", status.message(), AdviceAfter(status)));
    }
    if (undo_timestamp_ != 0) RUTILE_RETURN_IF_ERROR(fence::Lift(cluster_, FenceName()));
    ownership_.Finish();
    if (mismatch_) {
      return Status(Code::kFailedPrecondition,
                    "after the restore, the key " + client::DisplayKey(*mismatch_) +
                        " differs from the backup; stop whatever else writes to these keys, and "
                        "repeat the restore with --overwrite");
    }
    copy::Checksum all = done_.sums[0];
    all.Add(done_.sums[1]);
    if (done_.unmapped > 0) {
      return Status(
          Code::kFailedPrecondition,
          fmt::format(
              "{} keys were left out: they are in keyspaces that were never created, and this "
              "cluster uses those ids for other keyspaces; restore into a new cluster",
              done_.unmapped));
    }
    if (all.pairs == 0 && done_.expired == 0) return NoMatchingKey(repository_, plan_);
    return RestoreResult{.backup = plan_.backup.timestamp(),
                         .at = plan_.at,
                         .raw_at = plan_.raw_at,
                         .pairs = all.pairs,
                         .bytes = all.bytes,
                         .expired = done_.expired,
                         .replaced = replaced_,
                         .deleted = deleted_,
                         .undo_timestamp = undo_timestamp_};
  }

 private:
  SpanList AllSpans() const {
    SpanList spans;
    for (const RowSource::Part& part : source_.parts()) {
      spans.insert(spans.end(), part.spans.begin(), part.spans.end());
    }
    return spans;
  }

  // Restores of the same state into the same keys have the same name.
  JobRecord NewRecord() const {
    JobRecord record;
    record.set_description(
        fmt::format("the restore of {} with --at {}", repository_.storage().location(), plan_.at));
    std::string identity =
        fmt::format("{} {} {}", plan_.backup.cluster_id(), plan_.backup.timestamp(), plan_.at);
    const SpanList spans = AllSpans();
    for (const RewriteRule& rule : rules_) {
      const auto applies = [&](const BackupSpan* span) { return rule.AppliesTo(*span); };
      if (!options_.replaces && std::ranges::none_of(spans, applies)) continue;
      const BackupRange& range = *record.add_ranges() = RangeOf(rule.is_raw, rule.TargetRange());
      identity += range.SerializeAsString() + rule.prefix;
    }
    record.set_name("restore-" + crypto::Sha256(identity).substr(0, 12));
    return record;
  }

  Status Prepare() {
    for (const BackupSpan* span : AllSpans()) {
      layout_ = codec::Crc64(span->SerializeAsString(), layout_);
    }
    // A restore that has not deleted the old keys must not be resumed as one that has.
    if (options_.replaces) layout_ = ~layout_;
    // A damaged file must not be found only after the deletion.
    const CheckDepth depth = options_.replaces ? CheckDepth::kChecksum : CheckDepth::kPresence;
    RUTILE_RETURN_IF_ERROR(RequireFiles(repository_, AllSpans(), depth, options_.work)
                               .WithContext("no key was restored"));
    RUTILE_RETURN_IF_ERROR(ownership_.Inspect(options_.takes_over));
    const JobRecord* const earlier = ownership_.earlier();
    is_resumed_ = earlier != nullptr && earlier->state() <= JobRecord::INTERRUPTED;
    if (is_resumed_) {
      codec::Reader reader(earlier->checkpoint());
      const bool has_same_parts = reader.Varint() == layout_;
      for (std::uint64_t* field : done_.Fields()) *field = reader.Varint();
      if (!reader.Done() || !has_same_parts || done_.parts > source_.parts().size()) done_ = {};
      options_.work.on_note(fmt::format("resuming the interrupted restore after {} of {} parts",
                                        done_.parts, source_.parts().size()));
    } else if (!MayOverwrite()) {
      RUTILE_RETURN_IF_ERROR(CheckTargetIsEmpty());
    }
    RUTILE_RETURN_IF_ERROR(source_.IndexLog(options_.work).WithContext("no key was restored"));
    RUTILE_RETURN_IF_ERROR(before_writing_());
    if (options_.is_dry_run) return {};
    RUTILE_RETURN_IF_ERROR(SaveCheckpoint());
    RUTILE_RETURN_IF_ERROR(ownership_.Claim(plan_.backup.cluster_id()));
    RUTILE_RETURN_IF_ERROR(KeepOthersOut());
    PreSplitRegions();
    return {};
  }

  std::vector<BackupRange> Ranges() const {
    return {record_.ranges().begin(), record_.ranges().end()};
  }
  // A rollback from retained versions can finish what this one has begun, and the other way around.
  std::string FenceName() const { return fence::NameFor("rollback", Ranges()); }

  Status KeepOthersOut() {
    if (!options_.replaces)
      return options_.takes_over ? fence::LiftOverlapping(cluster_, Ranges()) : Status();
    RUTILE_ASSIGN_OR_RETURN(
        undo_timestamp_,
        fence::RaiseIfPossible(cluster_,
                               {.name = FenceName(),
                                .description = "a rollback to " + FormatTimestamp(plan_.at),
                                .ranges = Ranges(),
                                .takes_over = options_.takes_over},
                               options_.work));
    return {};
  }

  bool MayOverwrite() const { return options_.overwrites || options_.replaces; }

  // A part is finished only after this, so a run that has finished none repeats it.
  Status DeleteOldKeys() {
    if (!options_.replaces || done_.parts > 0) return {};
    const auto check = [this] {
      RUTILE_RETURN_IF_ERROR(options_.work.process->CheckStop());
      return options_.is_dry_run ? Status() : ownership_.Check();
    };
    for (const BackupRange& range : record_.ranges()) {
      RUTILE_ASSIGN_OR_RETURN(const std::uint64_t count,
                              target_.DeleteKeys(range, options_.is_dry_run, check));
      deleted_ += count;
    }
    return {};
  }

  Status CheckTargetIsEmpty() {
    for (const BackupRange& range : record_.ranges()) {
      RUTILE_ASSIGN_OR_RETURN(const auto key, target_.side(range.is_raw()).FirstKey(KeysOf(range)));
      if (!key) continue;
      std::string origin;
      for (const job::Ownership::Stored& one : ownership_.found()) {
        if (one.is_unfinished())
          origin =
              ", perhaps from " + Printable(one.record.description()) + ", which you can resume";
      }
      return Status(
          Code::kAlreadyExists,
          fmt::format("the cluster already has keys in the target range, such as {}{}; nothing was "
                      "written. Give --replace to return a prefix or a keyspace to the backup's "
                      "state, restore under another prefix or into another keyspace, or give "
                      "--overwrite to mix old and new keys",
                      client::DisplayKey(*key), origin));
    }
    return {};
  }

  void PreSplitRegions() {
    std::vector<std::string> keys;
    for (const RewriteRule& rule : rules_) {
      std::uint64_t bytes = 0;
      for (const BackupSpan& span : plan_.backup.spans()) {
        if (!rule.AppliesTo(span)) continue;
        if (bytes >= options_.region_bytes) {
          keys.push_back(rule.Rewrite(span.range().lower()));
          bytes = 0;
        }
        bytes += span.bytes();
      }
    }
    target_.SplitAt(keys);
  }

  Status WriteAndVerify() {
    RUTILE_RETURN_IF_ERROR(DeleteOldKeys());
    const std::vector<RowSource::Part>& parts = source_.parts();
    const std::size_t skipped = done_.parts;
    std::uint64_t total = 0;
    for (const RowSource::Part& part : std::span(parts).subspan(skipped)) total += part.bytes;
    job::WorkRunner work(options_.work, total);
    // Parts of one kind run together. Transactional keys come first: a region that splits checks
    // for them to choose a boundary that transactional clients can decode.
    const auto kind = [&](std::size_t i) { return std::pair(parts[i].is_raw, parts[i].is_log); };
    for (std::size_t first = skipped, end = first; first < parts.size(); first = end) {
      while (end < parts.size() && kind(end) == kind(first)) ++end;
      const auto restore = [&](std::size_t i) { return RestorePart(first + i, work); };
      RUTILE_RETURN_IF_ERROR(work.Run(end - first, restore, [this] { return SaveCheckpoint(); }));
    }
    if (options_.is_dry_run) return {};
    RUTILE_RETURN_IF_ERROR(SaveCheckpoint());
    for (const bool is_raw : {false, true}) RUTILE_RETURN_IF_ERROR(Verify(is_raw));
    if (!mismatch_ || skipped == 0) return {};
    options_.work.on_note("keys of the interrupted restore have changed, so it starts over");
    mismatch_.reset();
    done_ = {};
    return WriteAndVerify();
  }

  Status SaveCheckpoint() {
    std::string bytes;
    codec::PutVarint(&bytes, layout_);
    MutexLock lock(mutex_);
    for (const std::uint64_t* field : done_.Fields()) codec::PutVarint(&bytes, *field);
    ownership_.Update([&](JobRecord& record) { record.set_checkpoint(bytes); });
    return ownership_.lost();
  }

  // Loads the rows of a part that have not expired, and counts them in `tally`.
  Result<RowSource::Rows> LoadLive(std::size_t index, Tally* tally) {
    const bool is_raw = source_.parts()[index].is_raw;
    RUTILE_ASSIGN_OR_RETURN(RowSource::Rows loaded, source_.Load(index));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, is_raw ? target_.ExpiryClock() : 0);
    *tally = {.parts = 1, .unmapped = loaded.unmapped};
    tally->expired = std::erase_if(loaded.rows, [now](const Row& r) { return r.HasExpired(now); });
    for (const Row& row : loaded.rows) {
      const std::uint64_t crc = codec::Crc64(row.value, codec::Crc64(row.key));
      tally->sums[is_raw ? 1 : 0].Add({crc, 1, row.key.size() + row.value.size()});
    }
    return loaded;
  }

  Status RestorePart(std::size_t index, job::WorkRunner& work) {
    const RowSource::Part& part = source_.parts()[index];
    Tally tally;
    RUTILE_ASSIGN_OR_RETURN(RowSource::Rows loaded, LoadLive(index, &tally));
    // Applications may have begun to use the cluster since the interruption.
    if (options_.is_dry_run || (is_resumed_ && !MayOverwrite())) {
      RUTILE_ASSIGN_OR_RETURN(auto found, target_.Compare(part.is_raw, loaded.rows));
      if (!found.changed.empty() && !MayOverwrite()) {
        return Status(
            Code::kAlreadyExists,
            "something else has written the key " + client::DisplayKey(found.changed[0].key) +
                " since the restore was interrupted; give --overwrite to replace such keys");
      }
      replaced_ += found.changed.size();
      loaded.rows = options_.is_dry_run ? std::vector<Row>() : std::move(found.missing);
    }
    std::uint64_t written = 0;
    for (std::span<const Row> rest = loaded.rows; !rest.empty();) {
      RUTILE_RETURN_IF_ERROR(ownership_.Check());
      RUTILE_ASSIGN_OR_RETURN(const std::size_t count, target_.WriteSome(part, rest));
      std::uint64_t bytes = 0;
      for (const Row& row : rest.first(count)) bytes += row.key.size() + row.value.size();
      rest = rest.subspan(count);
      written += bytes;
      RUTILE_RETURN_IF_ERROR(work.ReportProgress(bytes, bytes));
    }
    RUTILE_RETURN_IF_ERROR(work.ReportProgress(part.bytes - std::min(written, part.bytes), 0));
    MutexLock lock(mutex_);
    finished_[index] = tally;
    while (const auto next = finished_.extract(done_.parts)) done_.Add(next.mapped());
    return {};
  }

  // Compares the stores' checksums with those of the rows. They also differ if the ranges have
  // other keys or if keys have expired, and then every row is read back.
  Status Verify(bool is_raw) {
    std::vector<KeyRange> ranges;
    for (const BackupRange& range : record_.ranges()) {
      if (range.is_raw() != is_raw) continue;
      RUTILE_ASSIGN_OR_RETURN(const auto more, target_.side(is_raw).DivideAtRegions(KeysOf(range)));
      ranges.insert(ranges.end(), more.begin(), more.end());
    }
    const auto sum = target_.side(is_raw).ComputeChecksum(ranges, options_.work);
    // The raw checksum of an earlier release fails at a long transactional value.
    if (sum.status().code() != Code::kCorruption) RUTILE_RETURN_IF_ERROR(sum.status());
    if (sum.ok() && sum.value() == done_.sums[is_raw ? 1 : 0]) return {};
    if (options_.replaces && sum.ok() && sum.value() &&
        sum.value()->pairs > done_.sums[is_raw ? 1 : 0].pairs && !is_raw) {
      done_ = {};  // The next run deletes again.
      RUTILE_RETURN_IF_ERROR(SaveCheckpoint());
      return {Code::kFailedPrecondition,
              "something else has written to these keys meanwhile; stop it"};
    }
    options_.work.on_note(
        "reading the restored keys back, because other or expired keys rule out a checksum");
    job::WorkRunner work(options_.work, source_.parts().size(), "comparing");
    return work.Run(source_.parts().size(), [&](std::size_t i) {
      if (source_.parts()[i].is_raw != is_raw) return work.ReportProgress(1, 0);
      Tally tally;
      RUTILE_ASSIGN_OR_RETURN(const RowSource::Rows loaded, LoadLive(i, &tally));
      RUTILE_ASSIGN_OR_RETURN(const auto found, target_.Compare(is_raw, loaded.rows));
      for (const std::vector<Row>* rows : {&found.missing, &found.changed}) {
        MutexLock lock(mutex_);
        if (!rows->empty()) mismatch_ = rows->front().key;
      }
      return work.ReportProgress(1, tally.sums[is_raw ? 1 : 0].bytes);
    });
  }

  const std::function<Status()> before_writing_;  // It runs once the target has been accepted.
  job::Cluster& cluster_;
  RestoreTarget& target_;
  Repository& repository_;
  const RestoreOptions& options_;
  const RestorePlan& plan_;
  const std::vector<RewriteRule>& rules_;
  RowSource source_;
  const JobRecord record_ = NewRecord();
  job::Ownership ownership_;
  std::uint64_t layout_ = 0;  // A hash of the parts, which change when a segment is sealed.
  bool is_resumed_ = false;
  std::uint64_t deleted_ = 0;
  std::uint64_t undo_timestamp_ = 0;
  std::atomic<std::uint64_t> replaced_ = 0;
  Mutex mutex_;  // Guards the fields below while tasks run.
  Tally done_;
  std::map<std::size_t, Tally> finished_;  // The finished parts that follow an unfinished one.
  std::optional<std::string> mismatch_;    // A key that has failed the verification.
};

bool SelectsAll(const RestoreSelection& selection) {
  return selection.keyspace.empty() && selection.into_keyspace.empty() &&
         selection.prefix.empty() && !selection.to_prefix && selection.range == KeyRange();
}

// Restores or reports the backup's state, and fails if the keys would lose their access control.
Status PrepareCluster(job::Cluster& cluster, RestoreTarget& target, Repository& repository,
                      const RestorePlan& plan, const StateRestore::KeyspaceIds& keyspaces,
                      const RestoreOptions& options) {
  if (options.state == StatePolicy::kNever) return {};
  const Result<std::optional<ClusterState>> state = LoadStateAt(repository, plan);
  if (!state.ok()) {
    return state.status().WithMessage(
        fmt::format("no key was restored: {}; --cluster-state skip restores the keys alone, "
                    "without their access control",
                    state.status().message()));
  }
  bool is_wanted = options.state == StatePolicy::kAlways;
  if (!is_wanted && SelectsAll(options.selection)) {
    RUTILE_ASSIGN_OR_RETURN(is_wanted, target.IsEmpty());
  }
  if (!state.value()) {
    if (is_wanted)
      options.work.on_note(
          "warning: an earlier release made this backup, so it has no users, settings or rules");
    return {};
  }
  StateRestore restore(cluster, *state.value(), keyspaces, options.work);
  if (is_wanted && options.is_dry_run) return restore.Report("would restore", "");
  RUTILE_RETURN_IF_ERROR(
      is_wanted
          ? restore.Apply()
          : restore.Report("left out, because the cluster is in use or only some keys are restored",
                           "--cluster-state add restores these too"));
  // The administrators of the same cluster have turned access control off themselves.
  if (!restore.was_protected() || plan.backup.cluster_id() == cluster.id()) return {};
  RUTILE_ASSIGN_OR_RETURN(const bool is_protected, IsProtected(cluster));
  if (is_protected) return {};
  return {Code::kFailedPrecondition,
          "no key was restored: access control protected these keys, but this cluster does not "
          "enforce it. Start its nodes with a --secret-file and pass that as --token-file, with "
          "--cluster-state add if it is in use. To make the keys readable by anyone, pass "
          "--cluster-state skip"};
}

// A log backup of the same cluster has the state from before the restore.
Status ExplainUndo(job::Cluster& cluster, Repository& repository, const RestoreOptions& options) {
  if (!options.replaces || options.is_dry_run || options.is_rollback) return {};
  const Result<bool> has_log = HasLogCheckpoint(cluster, repository.storage().location());
  if (!has_log.ok() || !has_log.value()) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  options.work.on_note(
      fmt::format("to undo what this run changes, repeat the command with --at {} once the log "
                  "backup has passed that",
                  now));
  return {};
}

}  // namespace

Result<RestoreResult> Restore(const std::shared_ptr<job::Cluster>& cluster, Repository& repository,
                              const RestoreOptions& options) {
  const RestoreSelection& given = options.selection;
  if (options.replaces && given.keyspace.empty() && given.into_keyspace.empty() &&
      given.to_prefix.value_or(given.prefix).empty() && given.range == KeyRange()) {
    return Status(
        Code::kInvalidArgument,
        "--replace deletes keys, so name them with --prefix, --keyspace, or --start and --end");
  }
  RUTILE_ASSIGN_OR_RETURN(const RestorePlan plan, PlanRestore(repository, cluster->api(), options));
  WarnIfDiverged(plan.backup, options.work);
  // A kind of key without rows must neither be claimed nor make the restore create keyspaces.
  const RowSource probe(repository, plan, plan.selected);
  RestoreSelection selection = options.selection;
  RUTILE_ASSIGN_OR_RETURN(selection.has_raw, probe.MayHaveRows(/*is_raw=*/true, options.work));
  RUTILE_ASSIGN_OR_RETURN(selection.has_transactional,
                          probe.MayHaveRows(/*is_raw=*/false, options.work));
  if (!selection.has_raw && !selection.has_transactional) return NoMatchingKey(repository, plan);
  if (options.replaces) selection = given;
  RestoreTarget target(cluster, options.work, /*ingests=*/!options.is_rollback);
  StateRestore::KeyspaceIds keyspaces;
  std::uint32_t unused_id = 0xff'f000;  // A dry run creates no keyspace.
  const auto resolve = [&](const BackupKeyspace& keyspace) {
    Result<std::uint32_t> id = cluster->FindKeyspace(keyspace.name());
    const bool is_missing = !id.ok() && !job::IsTransient(id.status());
    if (is_missing) id = options.is_dry_run ? unused_id-- : target.CreateKeyspace(keyspace);
    if (id.ok() && given.into_keyspace.empty())
      keyspaces[keyspace.id()] = is_missing && options.is_dry_run ? keyspace.id() : id.value();
    return id;
  };
  RUTILE_ASSIGN_OR_RETURN(const std::vector<RewriteRule> rules,
                          BuildRewriteRules(plan.backup, selection, cluster->api(), resolve));
  const auto before_writing = [&] {
    // In the same cluster, the keyspaces that are not selected keep their ids.
    for (const BackupKeyspace& keyspace : plan.backup.keyspaces()) {
      if (plan.backup.cluster_id() == cluster->id())
        keyspaces.emplace(keyspace.id(), keyspace.id());
    }
    RUTILE_RETURN_IF_ERROR(PrepareCluster(*cluster, target, repository, plan, keyspaces, options));
    return ExplainUndo(*cluster, repository, options);
  };
  return Restorer(*cluster, target, repository, options, plan, rules, before_writing).Run();
}

}  // namespace rutile::backup
