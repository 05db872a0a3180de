// Runs BR's log backup on simulated nodes under faults, and plays TiDB's advancer. Every checkpoint
// is checked against the source's history and what the storage held when it was published.

#include <gtest/gtest.h>

#include <map>
#include <set>

#include "api/br/format/write_record.h"
#include "api/br/log/log_backup.h"
#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "mvcc/keys.h"
#include "sim/jobs/testing/job_world.h"

namespace rutile::sim {
namespace {

// Reads the files of a log as they arrive, and notes when each version has become restorable.
class LogArchive {
 public:
  struct Version {
    std::optional<std::string> value = {};
    std::size_t file_count = 0;  // The number of files at that time.
  };
  using VersionId = std::pair<std::string, std::uint64_t>;

  void Put(const std::string& name, std::string_view bytes) {
    const std::string& file = files_[name] = bytes;
    if (name.ends_with(".ts")) checkpoint_ = std::max(checkpoint_, codec::DecodeFixed64(&file[0]));
    if (!name.ends_with(".meta")) return;
    ::backup::Metadata metadata;
    ASSERT_TRUE(metadata.ParseFromString(file));
    for (const ::backup::DataFileGroup& group : metadata.file_groups()) {
      ASSERT_TRUE(files_.contains(group.path())) << "the metadata has overtaken its data";
      // As in a restore, long values come before the write records that refer to them.
      for (const char* family : {"default", "write"}) {
        for (const auto& part : group.data_files_info()) {
          if (part.cf() == family) Read(files_[group.path()], part);
        }
      }
    }
  }

  std::size_t file_count() const { return files_.size(); }
  std::uint64_t checkpoint() const { return checkpoint_; }
  const std::map<VersionId, Version>& versions() const { return versions_; }

 private:
  void Read(std::string_view file, const ::backup::DataFileInfo& part) {
    const auto visit = [&](std::string_view key, std::string_view value) {
      const std::uint64_t ts = mvcc::SplitVersionKey(key)->timestamp.value();
      const VersionId id(*codec::DecodeMemcomparable(&key), ts);
      if (part.cf() == "default") {
        long_values_[id] = value;
        return Status();
      }
      RUTILE_ASSIGN_OR_RETURN(const br::WriteView write, br::ParseTikvWrite(value));
      EXPECT_LE(part.min_begin_ts_in_default_cf(), write.start_ts.value());
      Version version{.file_count = files_.size()};
      if (write.kind == mvcc::Write::Kind::kPut) {
        version.value =
            write.short_value.value_or(long_values_[{id.first, write.start_ts.value()}]);
      }
      EXPECT_EQ(versions_.emplace(id, version).first->second.value, version.value);
      return Status();
    };
    EXPECT_TRUE(br::VisitLogEntries(file.substr(part.range_offset(), part.length()), visit).ok());
  }

  std::map<std::string, std::string> files_;
  std::map<VersionId, std::string> long_values_;
  std::map<VersionId, Version> versions_;
  std::uint64_t checkpoint_ = 0;
};

// A log backup needs only the right to write.
class WriteOnlyStorage final : public external::Storage {
 public:
  using Writer = std::function<Status(const std::string&, std::string_view)>;
  explicit WriteOnlyStorage(Writer write) : write_(std::move(write)) {}

  const std::string& location() const override { return location_; }
  Status Put(const std::string& name, std::string_view bytes) override {
    return write_(name, bytes);
  }
  Result<std::string> Get(const std::string& name) override { return Remove(name); }
  Result<std::vector<std::string>> List(const std::string& name) override { return Remove(name); }
  Status Remove(const std::string& name) override { return Status(Code::kUnimplemented, name); }

 private:
  const Writer write_;
  const std::string location_ = "bucket";
};

// The parameter is the seed.
class BrLog : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  struct Promise {
    KeyRange range = {};
    std::uint64_t ts = 0;
    std::size_t file_count = 0;
  };

  bool Execute(const placement::Command& command) {
    placement::Placement* placement = cluster_.AnyPlacement();
    if (placement == nullptr) return false;
    const auto is_done = std::make_shared<bool>();
    placement->Execute(command, [is_done](const auto& result) { *is_done = result.ok(); });
    return world_.RunUntil([&] { return *is_done; }, Seconds(1));
  }
  bool Put(const std::string& key, const std::optional<std::string>& value) {
    return Execute(placement::PutValue{"/tidb/br-stream/" + key, value});
  }
  bool HoldGc() {
    return Execute(placement::SetServiceSafePoint{
        .service = "advancer", .point = {checkpoint_, placement::ServiceSafePoint::kNever}});
  }

  void StartTask() {
    start_ts_ = checkpoint_ = *jobs_.CommitsBetween(0, UINT64_MAX).rbegin();
    ::backup::StreamBackupTaskInfo info;
    info.set_start_ts(start_ts_);
    while (!HoldGc() || !Put("ranges/t/", "") || !Put("info/t", info.SerializeAsString())) {
      world_.RunFor(Milliseconds(100));
    }
  }

  // A failed upload may have been stored all the same.
  Status Upload(const std::string& name, std::string_view bytes) {
    const bool fails = world_.random().Below(100) < failure_percent_;
    if (!fails || world_.random().OneIn(4)) archive_.Put(name, bytes);
    return fails ? Status(Code::kUnavailable, "outage") : Status();
  }

  void StartBackupOn(std::size_t node) {
    const auto open = [this](const auto&) -> std::unique_ptr<external::Storage> {
      return std::make_unique<WriteOnlyStorage>(std::bind_front(&BrLog::Upload, this));
    };
    const auto publish = [this](placement::Revision, const auto& checkpoints) {
      for (const auto& [region, ts] : checkpoints) {
        promises_.push_back(
            {{region->start_key, region->end_key}, ts.value(), archive_.file_count()});
      }
    };
    std::make_shared<br::LogBackup>(
        br::LogBackup::Options{.flush_interval = [] { return Seconds(2); },
                               .flush_bytes = std::size_t{1} << (8 + world_.random().Below(10)),
                               .max_outage = max_outage_,
                               .max_lag_seconds = 5},
        br::LogBackup::Deps{*cluster_.node(node), cluster_.machine(node).NewExecutor("br-log"),
                            metrics_.emplace_back(), open, publish})
        ->Start();
  }

  // Returns the lowest, over all keys, of the highest checkpoint that covers the key.
  std::uint64_t LowestCheckpoint() const {
    std::set<std::string> boundaries = {""};
    for (const Promise& one : promises_) boundaries.insert({one.range.lower, one.range.upper});
    std::uint64_t lowest = UINT64_MAX;
    for (const std::string& key : boundaries) {
      std::uint64_t highest = start_ts_;
      for (const Promise& one : promises_) {
        if (one.range.Contains(key)) highest = std::max(highest, one.ts);
      }
      lowest = std::min(lowest, highest);
    }
    return lowest;
  }

  void Advance() {
    for (std::size_t node = 0; node < cluster_.size(); ++node) {
      const std::uint64_t process = cluster_.times_up(node);
      if (cluster_.is_up(node) && started_.emplace(node, process).second) StartBackupOn(node);
    }
    world_.RunFor(Seconds(1));
    checkpoint_ = LowestCheckpoint();
    EXPECT_LE(archive_.checkpoint(), checkpoint_);
    std::string value;
    codec::PutBigEndian64(&value, checkpoint_);
    if (Put("checkpoint/t/central_global", value)) HoldGc();
  }

  // Returns false if no node reports the problem within a minute.
  bool AdvanceUntilProblem(std::string_view what) {
    for (int round = 0; round < 60; ++round) {
      Advance();
      for (std::size_t node = 0; node < cluster_.size(); ++node) {
        if (!cluster_.is_up(node)) continue;
        for (const Problem& problem : cluster_.node(node)->problems().All()) {
          if (problem.what.starts_with(what)) return true;
        }
      }
    }
    return false;
  }

  void CheckVersion(const std::string& key, const StoredTransactions::Version& version) const {
    const auto logged = archive_.versions().find({key, version.commit});
    ASSERT_NE(logged, archive_.versions().end()) << key << " at " << version.commit;
    EXPECT_EQ(logged->second.value, version.value);
    const std::string encoded = codec::EncodeMemcomparable(key);
    for (const Promise& promise : promises_) {
      if (promise.ts < version.commit || !promise.range.Contains(encoded)) continue;
      ASSERT_LE(logged->second.file_count, promise.file_count)
          << "the checkpoint " << promise.ts << " came before " << key << " at " << version.commit;
    }
  }

  std::deque<MetricRegistry> metrics_;
  // Every second seed has so little memory for feeds that an outage ends their registrations.
  JobWorld jobs_{GetParam(), std::size_t{1} << (GetParam() % 2 == 0 ? 15 : 28)};
  World& world_ = jobs_.world();
  Cluster& cluster_ = jobs_.source();
  std::set<std::pair<std::size_t, std::uint64_t>> started_;
  LogArchive archive_;
  std::uint64_t failure_percent_ = 0;
  Duration max_outage_ = br::LogBackup::Options().max_outage;
  std::vector<Promise> promises_;
  std::uint64_t start_ts_ = 0;
  std::uint64_t checkpoint_ = 0;
};

TEST_P(BrLog, ACheckpointFollowsAllEarlierCommitsIntoTheStorage) {
  StartTask();
  for (int round = 0; round < 70; ++round) {
    if (world_.random().OneIn(10)) failure_percent_ = 50 * world_.random().Below(3);
    Advance();
  }
  failure_percent_ = 0;
  jobs_.Heal();
  for (int round = 0; round < 10; ++round) Advance();
  const std::uint64_t end_ts = *jobs_.CommitsBetween(0, UINT64_MAX).rbegin();
  for (int round = 0; archive_.checkpoint() < end_ts; ++round) {
    ASSERT_LT(round, 120) << "the checkpoint is stuck";
    jobs_.ResolveSourceLocks();
    Advance();
  }
  std::ptrdiff_t commits = 0;
  const StoredTransactions history = jobs_.SourceHistory();
  for (const auto& [key, stored] : history.keys) {
    for (const StoredTransactions::Version& version : stored.versions) {
      if (version.is_lock_only || version.commit <= start_ts_ || version.commit > end_ts) continue;
      ASSERT_NO_FATAL_FAILURE(CheckVersion(key, version));
      ++commits;
    }
  }
  EXPECT_GT(commits, 0);
  EXPECT_EQ(commits, std::ranges::count_if(archive_.versions(), [end_ts](const auto& logged) {
              return logged.first.second <= end_ts;
            }));
}

TEST_P(BrLog, ALongOutageCausesAWarningAndThenPausesTheTaskUntilItIsResumed) {
  jobs_.Heal();
  StartTask();
  max_outage_ = Seconds(10);
  failure_percent_ = 100;
  ASSERT_TRUE(AdvanceUntilProblem("BR's log backup lags"));
  ASSERT_TRUE(AdvanceUntilProblem("BR's log backup is paused"));
  const auto holds_gc = [this] {
    return cluster_.AnyPlacement()->View()->service_safe_points.contains("log-backup-pause-guard");
  };
  Advance();
  EXPECT_TRUE(holds_gc());
  failure_percent_ = 0;
  for (int round = 0; archive_.checkpoint() <= start_ts_ || holds_gc(); ++round) {
    ASSERT_LT(round, 120) << "the task has not resumed";
    Put("pause/t", std::nullopt);
    jobs_.ResolveSourceLocks();
    Advance();
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, BrLog, ::testing::ValuesIn(JobWorld::Seeds()),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
