#include "job/ownership.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "codec/cluster_history.h"
#include "codec/reserved_keys.h"
#include "job/retry.h"

namespace rutile::job {
namespace {

constexpr Duration kRenewalInterval = Seconds(2);
constexpr Duration kLease = Seconds(7);
constexpr Duration kPresumedDeadAfter = 2 * kLease;
constexpr std::size_t kMaxFinishedRecords = 256;

bool LacksRecords(const Status& status) {
  return status.code() == Code::kUnimplemented || client::IsDenial(status);
}

bool Overlap(const JobRecord& one, const JobRecord& other) {
  const auto overlap = [](const BackupRange& a, const BackupRange& b) {
    return a.is_raw() == b.is_raw() &&
           !KeyRange{a.lower(), a.upper()}.Intersect({b.lower(), b.upper()}).empty();
  };
  return std::ranges::find_first_of(one.ranges(), other.ranges(), overlap) != one.ranges().end();
}

std::int64_t CreationOf(const Ownership::Stored& one) { return one.metadata.create_revision(); }

// A run deletes the records before it writes. So if there are several, the later ones are from runs
// that wrote nothing, or from delayed renewals that have brought a deleted record back.
const JobRecord* FindLastRun(const std::vector<Ownership::Stored>& records, std::string_view job) {
  const Ownership::Stored* first = nullptr;
  for (const Ownership::Stored& one : records) {
    if (one.record.name() != job) continue;
    if (first == nullptr || CreationOf(one) < CreationOf(*first)) first = &one;
  }
  return first == nullptr ? nullptr : &first->record;
}

ProcessId ProcessOf(const JobRecord& record) {
  if (record.process_size() != 4) return {};
  return {record.process(0), record.process(1), record.process(2), record.process(3)};
}

std::string Describe(const JobRecord& record) {
  const ProcessId process = ProcessOf(record);
  return Printable(
      fmt::format("{} (process {} on {})", record.description(), process.pid, process.host));
}

Status OwnedBy(const JobRecord& record) {
  return Status(
      Code::kFailedPrecondition,
      fmt::format("the destination's range belongs to {}; nothing was written. {}, or pass "
                  "--take-over to end it",
                  Describe(record),
                  record.follows() ? "Cut that copy over first" : "Wait until it has finished"));
}

}  // namespace

Ownership::Ownership(Cluster& cluster, JobRecord record, OnNote on_note)
    : cluster_(cluster),
      on_note_(std::move(on_note)),
      initial_(record),
      key_(fmt::format("{}{:016x}", codec::kJobRecordPrefix, cluster.process().NewSeed())),
      record_(std::move(record)) {
  const ProcessId id = cluster.process().id();
  for (const auto& part : {id.host, id.machine, id.pid, id.start_time}) record_.add_process(part);
}

Result<std::vector<Ownership::Stored>> Ownership::List(Duration limit) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<Stored> all, ListAll(limit));
  std::vector<Stored> records;
  for (const Stored& one : all) {
    if (FindLastRun(all, one.record.name()) == &one.record) records.push_back(one);
  }
  return records;
}

Result<std::vector<Ownership::Stored>> Ownership::ListAll(Duration limit) {
  std::vector<Stored> records;
  const auto all = cluster_.ListMetadata(codec::kJobRecordPrefix, limit);
  if (LacksRecords(all.status())) return records;
  RUTILE_RETURN_IF_ERROR(all.status());
  for (const Cluster::Metadata& metadata : all.value()) {
    Stored one{.metadata = metadata};
    if (metadata.key() == key_ || !one.record.ParseFromString(metadata.value())) continue;
    if (Overlap(one.record, initial_)) records.push_back(std::move(one));
  }
  return records;
}

Status Ownership::Inspect(bool takes_over) {
  RUTILE_ASSIGN_OR_RETURN(found_, ListAll());
  std::int64_t revision = 0;
  Instant deadline = {};
  // A single renewal may be the late request of a dead process.
  for (int round = 0, renewals = -1;; ++round) {
    const Stored* undecided = nullptr;
    for (const Stored& one : found_) {
      const JobRecord& other = one.record;
      const ProcessId::State process = ProcessOf(other).GetState();
      // An earlier run in this process may have ended while the cluster could not record that.
      const bool is_own = other.name() == initial_.name() &&
                          process == ProcessId::State::kRunning &&
                          ProcessOf(other) == cluster_.process().id();
      const bool may_run =
          other.state() == JobRecord::RUNNING && process != ProcessId::State::kExited && !is_own;
      const bool follows =
          other.follows() && one.is_unfinished() && other.name() != initial_.name();
      if (follows && !takes_over) return OwnedBy(other);
      if (takes_over && (follows || may_run)) on_note_("--take-over applies to " + Describe(other));
      if (may_run) undecided = &one;
    }
    preempts_ = takes_over && undecided != nullptr;
    if (takes_over || undecided == nullptr) return {};
    if (undecided->metadata.mod_revision() > revision) {
      if (++renewals == 2) return OwnedBy(undecided->record);
      revision = undecided->metadata.mod_revision();
      deadline = cluster_.Now() + kPresumedDeadAfter;
    }
    if (cluster_.Now() >= deadline) return {};
    if (round == 1)
      on_note_("waiting to see whether " + Describe(undecided->record) + " is still running");
    RUTILE_RETURN_IF_ERROR(cluster_.process().Sleep(kRenewalInterval / 4));
    RUTILE_ASSIGN_OR_RETURN(found_, ListAll());
  }
}

const JobRecord* Ownership::earlier() const { return FindLastRun(found_, initial_.name()); }

// Of two jobs that claim a range at once, the later one sees the other's record and withdraws.
Status Ownership::Claim(std::uint64_t source_cluster) {
  if (is_claimed_) return lost();
  const Status written = Renew(cluster_.timeout());
  if (LacksRecords(written)) {
    on_note_(
        fmt::format("warning: other copies and restores will not notice this one, because the "
                    "destination cannot record it: {}",
                    written.message()));
    is_claimed_ = true;
    return {};
  }
  RUTILE_RETURN_IF_ERROR(written);
  RUTILE_ASSIGN_OR_RETURN(const auto all, cluster_.ListMetadata(codec::kJobRecordPrefix));
  const auto own = std::ranges::find(all, key_, &Cluster::Metadata::key);
  created_ = own == all.end() ? -1 : own->create_revision();
  std::size_t count = all.size();
  for (const Cluster::Metadata& metadata : all) {
    JobRecord other;
    if (metadata.create_revision() >= created_ || !other.ParseFromString(metadata.value())) {
      continue;
    }
    const auto is_same = [&](const Stored& one) { return one.metadata.key() == metadata.key(); };
    if (Overlap(other, initial_) && std::ranges::none_of(found_, is_same)) {
      static_cast<void>(cluster_.DeleteMetadata(key_));
      return OwnedBy(other);
    }
    if (other.state() == JobRecord::FINISHED && count-- > kMaxFinishedRecords) {
      RUTILE_RETURN_IF_ERROR(cluster_.DeleteMetadata(metadata.key()).status());
    }
  }
  std::vector<Stored> replaced = found_;
  std::ranges::sort(replaced, std::greater(), CreationOf);  // The one that counts goes last.
  for (const Stored& other : replaced) RUTILE_RETURN_IF_ERROR(Replace(other));
  if (source_cluster != cluster_.id()) {
    RUTILE_RETURN_IF_ERROR(cluster_.PutMetadata(std::string(codec::kForeignDataKey), "1").status());
  }
  is_claimed_ = true;
  // Check() reports a failure that lasts.
  renewer_ = cluster_.process().Every(kRenewalInterval, [this] { Flush(); });
  return preempts_ ? cluster_.process().Sleep(kLease) : Status();
}

Status Ownership::Replace(const Stored& other) {
  const std::string& key = other.metadata.key();
  if (other.record.name() != initial_.name() && other.record.state() != JobRecord::FINISHED) {
    // This record keeps the other job from resuming as if its writes were still there.
    if (other.record.state() == JobRecord::DISPLACED) return {};
    on_note_("taking the range over from " + Describe(other.record));
    JobRecord displaced = other.record;
    displaced.set_state(JobRecord::DISPLACED);
    RUTILE_RETURN_IF_ERROR(
        cluster_.PutMetadata(key + "-displaced", displaced.SerializeAsString()).status());
  }
  return cluster_.DeleteMetadata(key).status();
}

Status Ownership::Renew(Duration limit) {
  RUTILE_RETURN_IF_ERROR(lost());
  std::string value;
  Update([&](const JobRecord& record) { value = record.SerializeAsString(); });
  const Instant began = cluster_.Now();
  const Result<Cluster::Metadata> before = cluster_.PutMetadata(key_, value, limit);
  Status status = before.status().WithContext("the job's record in the destination");
  const bool is_conclusive = status.ok() || client::IsOtherCluster(status);
  if (status.ok() && created_ != 0 && before.value().create_revision() != created_) {
    static_cast<void>(cluster_.DeleteMetadata(key_));
    status = Status(Code::kFailedPrecondition,
                    "another copy or restore has taken over the destination's range");
  }
  MutexLock lock(mutex_);
  if (!lost_.ok()) return lost_;  // A concurrent renewal has found the loss.
  // A denial may pass while a token is rotated, so it counts only once the lease has expired.
  if (!is_conclusive && (!client::IsDenial(status) || began < valid_until_)) return status;
  valid_until_ = began + kLease;
  return lost_ = status;
}

Status Ownership::Check() {
  return Retry(cluster_.process(), cluster_.timeout(), [this] {
    MutexLock lock(mutex_);
    if (!lost_.ok() || cluster_.Now() < valid_until_) return lost_;
    return Status(Code::kUnavailable,
                  "the destination's placement does not respond; see `rutile status`");
  });
}

Status Ownership::lost() const {
  MutexLock lock(mutex_);
  return lost_;
}

void Ownership::Update(const std::function<void(JobRecord&)>& change) {
  MutexLock lock(mutex_);
  change(record_);
}

void Ownership::End(JobRecord::State state) {
  if (std::exchange(renewer_, nullptr) == nullptr) return;
  Update([state](JobRecord& record) { record.set_state(state); });
  // After an error, the record looks like that of a killed process.
  static_cast<void>(Renew(state == JobRecord::FINISHED ? 5 * kBriefTimeout : kBriefTimeout));
}

}  // namespace rutile::job
