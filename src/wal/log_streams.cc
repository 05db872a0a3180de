#include "wal/log_streams.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"
#include "wal/region_copy.h"

namespace rutile::wal {
namespace {

// The size of each read while a region migrates to another stream.
constexpr std::size_t kMigrationReadBytes = std::size_t{16} << 20;

// The regions that recovery found in one stream.
using RegionLogs = std::map<RegionId, RegionLog>;

Status MissingStreamError(const std::string& directory) {
  return Status(Code::kCorruption, directory +
                                       ": a WAL stream of this node is missing; mount the disk "
                                       "that it was on, or restore the whole data directory");
}

// Deletes the files of a stream that is no longer in use. They hold no live data, because all
// regions were migrated before the lower stream count was recorded.
Status RemoveFiles(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = files.List(directory);
  if (names.status().code() == Code::kNotFound) return {};
  RUTILE_RETURN_IF_ERROR(names.status());
  if (names.value().empty()) return {};
  const std::string prefix = directory + "/";
  for (const std::string& name : names.value()) {
    if (name == "lost+found") continue;
    RUTILE_RETURN_IF_ERROR(files.Remove(prefix + name));
  }
  return files.SyncDirectory(directory);
}

// Checks that the stream's directory has files. Recovery checks whether they are complete.
Status CheckStreamExists(FileSystem& files, const std::string& directory) {
  const Result<std::vector<std::string>> names = files.List(directory);
  if (names.status().code() == Code::kNotFound) return MissingStreamError(directory);
  RUTILE_RETURN_IF_ERROR(names.status());
  const bool any = std::any_of(names.value().begin(), names.value().end(),
                               [](const std::string& name) { return name != "lost+found"; });
  return any ? Status() : MissingStreamError(directory);
}

// Returns the region's whole log as one write. It must fit into one atomic batch, so that if a
// crash leaves the region in two streams, both copies are complete.
Result<RegionWrite> ReadLogAsWrite(Wal& wal, RegionId region, const RegionLog& log) {
  if (log.lost) {
    return Status(
        Code::kCorruption,
        fmt::format(
            "{} at offset {}: region {} has lost entries and cannot move to another stream; start "
            "with the previous number of streams so that it can fetch them from its peers",
            log.lost->path, log.lost->offset, ToString(region)));
  }
  RegionWrite write{.region = region, .peer = log.peer, .term = log.last.term};
  write.slice.prev = log.base;
  std::size_t bytes = 0;
  while (write.slice.last().index < log.last.index) {
    RUTILE_ASSIGN_OR_RETURN(LogSlice slice, wal.Read(region, write.slice.last().index,
                                                     log.last.index, kMigrationReadBytes));
    for (const Entry& entry : slice.entries) bytes += entry.payload.size();
    if (bytes > kMaxCopyBytes) {
      return Status(
          Code::kResourceExhausted,
          fmt::format(
              "the log of region {} has more than {} bytes of entries and cannot move to another "
              "stream; use the previous number of streams until the log is compacted",
              ToString(region), kMaxCopyBytes));
    }
    std::move(slice.entries.begin(), slice.entries.end(), std::back_inserter(write.slice.entries));
  }
  if (!log.state.empty()) write.state = log.state;
  return write;
}

// Moves each region to its stream after the number of streams has changed. When the number
// decreases, `wals` also contains the streams that are being removed. Used only during Open().
class RegionMigrator {
 public:
  RegionMigrator(std::vector<std::unique_ptr<Wal>>& wals, std::vector<RegionLogs>& recovered,
                 std::size_t wanted)
      : wals_(wals), recovered_(recovered), stream_count_(wanted) {}

  // Copies the misplaced regions and syncs the copies before it removes the originals. No other
  // writes happen until it returns.
  Status Run() {
    std::vector<std::pair<std::size_t, RegionId>> misplaced;
    std::vector<bool> written(wals_.size(), false);
    for (std::size_t from = 0; from < wals_.size(); ++from) {
      for (const auto& [region, log] : recovered_[from]) {
        const std::size_t target = StreamIndexOf(region, stream_count_);
        if (target == from) continue;
        misplaced.emplace_back(from, region);
        if (recovered_[target].contains(region)) {
          RUTILE_SOMETIMES(true, "wal: a crash left a migrating region in two streams");
          continue;
        }
        RUTILE_ASSIGN_OR_RETURN(RegionWrite write, ReadLogAsWrite(*wals_[from], region, log));
        RUTILE_RETURN_IF_ERROR(wals_[target]->Write({std::move(write)}));
        recovered_[target].emplace(region, log);
        written[target] = true;
      }
    }
    RUTILE_SOMETIMES(!misplaced.empty(), "wal: regions move to other streams");
    RUTILE_RETURN_IF_ERROR(SyncStreams(written));
    written.assign(wals_.size(), false);
    for (const auto& [from, region] : misplaced) {
      const PeerId peer = recovered_[from].at(region).peer;
      RUTILE_RETURN_IF_ERROR(
          wals_[from]->Write({RegionWrite{.region = region, .peer = peer, .clean = true}}));
      recovered_[from].erase(region);
      written[from] = true;
    }
    return SyncStreams(written);
  }

 private:
  Status SyncStreams(const std::vector<bool>& written) {
    for (std::size_t i = 0; i < wals_.size(); ++i) {
      if (written[i]) RUTILE_RETURN_IF_ERROR(wals_[i]->Sync());
    }
    return {};
  }

  std::vector<std::unique_ptr<Wal>>& wals_;
  std::vector<RegionLogs>& recovered_;
  const std::size_t stream_count_;
};

}  // namespace

std::string StreamDirectory(const std::string& directory, std::size_t stream) {
  return stream == 0 ? directory : fmt::format("{}.{}", directory, stream);
}

std::size_t StreamIndexOf(RegionId region, std::size_t streams) { return region.value() % streams; }

Result<LogStreams::Opened> LogStreams::Open(FileSystem& files, const Options& options, Count count,
                                            const PersistCount& persist_count) {
  RUTILE_CHECK(count.recorded > 0 && count.wanted > 0);
  Opened opened;
  std::vector<std::unique_ptr<Wal>> wals;
  std::vector<RegionLogs> recovered;
  for (std::size_t i = 0; i < std::max(count.recorded, count.wanted); ++i) {
    Options stream_options = options;
    stream_options.directory = StreamDirectory(options.directory, i);
    if (i >= count.recorded) {
      RUTILE_RETURN_IF_ERROR(RemoveFiles(files, stream_options.directory));
    } else if (count.recorded > 1) {
      RUTILE_RETURN_IF_ERROR(CheckStreamExists(files, stream_options.directory));
    }
    RUTILE_ASSIGN_OR_RETURN(Wal::Opened one, Wal::Open(files, stream_options));
    opened.dropped_tail_bytes += one.dropped_tail_bytes;
    wals.push_back(std::move(one.wal));
    recovered.push_back(std::move(one.regions));
  }
  if (count.wanted > count.recorded) RUTILE_RETURN_IF_ERROR(persist_count(count.wanted));
  RUTILE_RETURN_IF_ERROR(RegionMigrator(wals, recovered, count.wanted).Run());
  if (count.wanted < count.recorded) {
    RUTILE_RETURN_IF_ERROR(persist_count(count.wanted));
    wals.resize(count.wanted);
    for (std::size_t i = count.wanted; i < count.recorded; ++i) {
      RUTILE_RETURN_IF_ERROR(RemoveFiles(files, StreamDirectory(options.directory, i)));
    }
  }
  std::vector<Stream> streams;
  streams.reserve(wals.size());
  for (std::unique_ptr<Wal>& wal : wals) streams.push_back({.wal = std::move(wal), .writer = {}});
  for (RegionLogs& one : recovered) opened.regions.merge(one);
  opened.logs.reset(new LogStreams(options, std::move(streams)));
  return opened;
}

void LogStreams::Start(const std::vector<Executor*>& executors, const Clock& clock,
                       const LogWriter::Options& options,
                       const std::function<void(const Status&)>& on_failure,
                       const std::function<void(const LogWriter::BatchReport&)>& on_batch) {
  RUTILE_CHECK(executors.size() == streams_.size());
  for (std::size_t i = 0; i < streams_.size(); ++i) {
    LogWriter::OnBatch report = nullptr;
    if (on_batch) report = [on_batch](const LogWriter::BatchReport& batch) { on_batch(batch); };
    streams_[i].writer = std::make_unique<LogWriter>(
        *streams_[i].wal, *executors[i], clock, options,
        [on_failure](const Status& status) { on_failure(status); }, std::move(report));
  }
}

std::map<RegionId, Index> LogStreams::PinningRegions() const {
  std::map<RegionId, Index> all;
  for (const Stream& stream : streams_) all.merge(stream.wal->PinningRegions());
  return all;
}

std::map<RegionId, Index> LogStreams::OversizedRegions() const {
  std::map<RegionId, Index> all;
  for (const Stream& stream : streams_) all.merge(stream.wal->OversizedRegions());
  return all;
}

std::uint64_t LogStreams::segment_bytes() const {
  std::uint64_t bytes = 0;
  for (const Stream& stream : streams_) bytes += stream.wal->stats().segment_bytes;
  return bytes;
}

std::uint64_t LogStreams::index_bytes() const {
  std::uint64_t bytes = 0;
  for (const Stream& stream : streams_) bytes += stream.wal->stats().index_bytes;
  return bytes;
}

std::size_t LogStreams::pending_bytes() const {
  std::size_t bytes = 0;
  for (const Stream& stream : streams_) bytes += stream.writer->pending_bytes();
  return bytes;
}

Duration LogStreams::LongestWait() const {
  Duration longest{};
  for (const Stream& stream : streams_) longest = std::max(longest, stream.writer->LongestWait());
  return longest;
}

Status LogStreams::space() const {
  for (const Stream& stream : streams_) RUTILE_RETURN_IF_ERROR(stream.writer->space());
  return {};
}

}  // namespace rutile::wal
