#include "wal/recovery/recovery.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace rutile::wal {
namespace {

// Implements ReadLog(). It scans the newest segment to learn which segments are live, and then
// replays all batches into a LogIndex, oldest first. Every anomaly goes to the visitor, which
// decides whether to continue. Single use and not thread-safe.
class LogReader {
 public:
  LogReader(FileSystem& files, std::string directory, const LogVisitor& visitor)
      : files_(files), directory_(std::move(directory)), visitor_(visitor) {}

  Result<Recovered> Run() {
    RUTILE_ASSIGN_OR_RETURN(std::vector<std::uint64_t> numbers, ListDirectory());
    if (numbers.empty()) {
      // Segment numbers will restart at 1, so no file with data from an earlier segment 1 may be
      // reused.
      std::swap(out_.leftovers, out_.spares);
      return std::move(out_);
    }
    RUTILE_RETURN_IF_ERROR(ScanNewest(numbers));
    if (out_.segments.empty()) return std::move(out_);
    RUTILE_RETURN_IF_ERROR(OpenOlder(numbers));
    RUTILE_RETURN_IF_ERROR(ReplayOlder());
    RUTILE_RETURN_IF_ERROR(ReplayNewest());
    RUTILE_RETURN_IF_ERROR(CheckRegions());
    return std::move(out_);
  }

 private:
  const Segment& newest() const { return *out_.segments.rbegin()->second; }
  std::string Path(const std::string& name) const { return directory_ + "/" + name; }
  Status Report(FindingKind kind, const std::string& path, std::uint64_t offset,
                std::string_view what) const {
    return visitor_.on_finding(
        {.kind = kind, .path = path, .offset = offset, .what = std::string(what)});
  }

  Result<std::vector<std::uint64_t>> ListDirectory() {
    std::vector<std::uint64_t> numbers;
    RUTILE_ASSIGN_OR_RETURN(std::vector<std::string> names, files_.List(directory_));
    std::sort(names.begin(), names.end());
    for (const std::string& name : names) {
      if (const auto number = ParseFileNumber(name, kLogSuffix)) {
        numbers.push_back(*number);
      } else if (ParseFileNumber(name, kSpareSuffix) || ParseFileNumber(name, kNewSuffix)) {
        out_.spares.push_back(name);
      } else if (name != "lost+found") {
        RUTILE_RETURN_IF_ERROR(Report(FindingKind::kForeignFile, Path(name), 0,
                                      "this file does not belong to the log"));
      }
    }
    return numbers;
  }

  // Opens a segment and verifies its header. Leaves `*out` null if the segment is unusable and the
  // visitor accepts that.
  Status OpenSegment(std::uint64_t number, std::shared_ptr<Segment>* out) {
    auto segment = std::make_shared<Segment>();
    segment->path = Path(FileName(number, kLogSuffix));
    Result<std::unique_ptr<File>> file = files_.Open(segment->path);
    if (!file.ok()) return ReportUnreadable(segment->path, 0, file.status());
    segment->file = std::move(file).value();
    const Result<std::string> block = segment->file->ReadAt(0, kPageBytes);
    if (!block.ok()) return ReportUnreadable(segment->path, 0, block.status());
    const Result<SegmentHeader> header = DecodeSegmentHeader(block.value());
    if (!header.ok()) {
      const bool damaged = header.status().code() == Code::kCorruption;
      return Report(damaged ? FindingKind::kBadHeader : FindingKind::kNewerFormat, segment->path, 0,
                    header.status().message());
    }
    segment->header = header.value();
    segment->signature = SignatureOf(number);
    if (segment->header.segment != number) {
      return Report(
          FindingKind::kBadHeader, segment->path, 0,
          fmt::format("the file is segment {} by its header, which does not match its name",
                      segment->header.segment));
    }
    const Result<std::uint64_t> size = segment->file->Size();
    if (!size.ok()) return ReportUnreadable(segment->path, 0, size.status());
    if (size.value() < segment->header.bytes) {
      RUTILE_RETURN_IF_ERROR(
          Report(FindingKind::kShortFile, segment->path, size.value(),
                 fmt::format("the file is truncated; it had {} bytes", segment->header.bytes)));
    }
    *out = std::move(segment);
    return Status();
  }

  Status ReportUnreadable(const std::string& path, std::uint64_t offset,
                          const Status& cause) const {
    return Report(FindingKind::kUnreadable, path, offset, cause.message());
  }

  // The newest segment's headers say which segments are live, so it is scanned first and replayed
  // last.
  Status ScanNewest(const std::vector<std::uint64_t>& numbers) {
    std::shared_ptr<Segment> segment;
    for (auto number = numbers.rbegin(); number != numbers.rend() && !segment; ++number) {
      RUTILE_RETURN_IF_ERROR(OpenSegment(*number, &segment));
    }
    if (!segment) return Status();
    const std::uint64_t number = segment->header.segment;
    out_.segments.emplace(number, segment);
    Result<std::string> image = segment->file->ReadAt(0, segment->header.bytes);
    if (!image.ok()) {
      RUTILE_RETURN_IF_ERROR(ReportUnreadable(segment->path, 0, image.status()));
      out_.end.first_live = segment->header.first_live;
    } else {
      out_.newest_image = std::move(image).value();
      const LogVisitor keep{.on_finding = visitor_.on_finding,
                            .on_batch = [&](const Segment&, const ScannedBatch& batch) {
                              newest_batches_.push_back(batch);
                              return Status();
                            }};
      RUTILE_ASSIGN_OR_RETURN(out_.end,
                              ScanSegment(*segment, out_.newest_image, std::nullopt, keep));
    }
    if (out_.end.first_live == 0 || out_.end.first_live > number) {
      out_.end.first_live = numbers.front();
      return Report(FindingKind::kBadHeader, segment->path, 0,
                    "its first live segment number is invalid");
    }
    return Status();
  }

  Status OpenOlder(const std::vector<std::uint64_t>& numbers) {
    const std::uint64_t newest_number = newest().header.segment;
    std::uint64_t expected = out_.end.first_live;
    for (const std::uint64_t number : numbers) {
      if (number > newest_number) break;
      if (number < out_.end.first_live) {
        out_.leftovers.push_back(FileName(number, kLogSuffix));
        RUTILE_RETURN_IF_ERROR(Report(FindingKind::kLeftover, Path(FileName(number, kLogSuffix)), 0,
                                      "a segment that is no longer part of the log"));
        continue;
      }
      if (number != expected) RUTILE_RETURN_IF_ERROR(ReportMissing(expected, number));
      expected = number + 1;
      if (number == newest_number) continue;
      std::shared_ptr<Segment> segment;
      RUTILE_RETURN_IF_ERROR(OpenSegment(number, &segment));
      if (segment) out_.segments[number] = std::move(segment);
    }
    return Status();
  }

  Status ReportMissing(std::uint64_t first, std::uint64_t next) const {
    std::string what = "the file is missing";
    if (next - first > 1) what += ", and all up to " + FileName(next - 1, kLogSuffix);
    return Report(FindingKind::kMissingSegment, Path(FileName(first, kLogSuffix)), 0, what);
  }

  Status Apply(const Segment& segment, const ScannedBatch& batch) {
    if (visitor_.on_batch) RUTILE_RETURN_IF_ERROR(visitor_.on_batch(segment, batch));
    std::uint64_t block = batch.payload_offset;
    auto bad_blocks = batch.bad_blocks.begin();
    for (std::size_t i = 0; i < batch.items.size(); ++i) {
      const Item& item = batch.items[i];
      const std::uint64_t at = std::exchange(block, block + item.block_bytes);
      if (bad_blocks != batch.bad_blocks.end() && *bad_blocks == i) {
        out_.index.MarkLost(segment.header.segment, at);
        ++bad_blocks;
      }
      if (ShouldSkip(item)) continue;
      if (Status status = out_.index.Apply(item, segment.header.segment, at); !status.ok()) {
        out_.contradicted.insert(item.region);
        RUTILE_RETURN_IF_ERROR(
            Report(FindingKind::kContradiction, segment.path, batch.offset, status.message()));
      }
    }
    return Status();
  }

  // After a contradiction, a region's items are skipped until one restarts its log. Such an item
  // also clears the contradiction.
  bool ShouldSkip(const Item& item) {
    if (!out_.contradicted.contains(item.region)) return false;
    const RegionIndex* known = out_.index.Find(item.region);
    const bool restarts = item.clean || item.reset || known == nullptr || known->peer != item.peer;
    if (restarts) out_.contradicted.erase(item.region);
    return !restarts;
  }

  Status ReplayOlder() {
    std::string image;
    for (auto it = out_.segments.begin(); std::next(it) != out_.segments.end(); ++it) {
      const Segment& segment = *it->second;
      RUTILE_RETURN_IF_ERROR(CheckSequence(segment));
      expected_sequence_ = 0;
      std::optional<std::uint64_t> end;
      const Segment& next = *std::next(it)->second;
      if (next.header.segment == segment.header.segment + 1) end = next.header.previous_end;
      const std::uint64_t bytes =
          std::min(end.value_or(segment.header.bytes), segment.header.bytes);
      if (const Status read = segment.file->ReadInto(0, bytes, &image); !read.ok()) {
        RUTILE_RETURN_IF_ERROR(ReportUnreadable(segment.path, 0, read));
        continue;
      }
      const LogVisitor apply{.on_finding = visitor_.on_finding,
                             .on_batch = [&](const Segment&, const ScannedBatch& batch) {
                               return Apply(segment, batch);
                             }};
      RUTILE_ASSIGN_OR_RETURN(const SegmentScanResult scanned,
                              ScanSegment(segment, image, end, apply));
      if (scanned.is_complete && end) expected_sequence_ = scanned.next_sequence;
    }
    return CheckSequence(newest());
  }

  Status CheckSequence(const Segment& segment) const {
    if (expected_sequence_ == 0 || expected_sequence_ == segment.header.first_batch)
      return Status();
    return Report(FindingKind::kWrongSequence, segment.path, 0,
                  fmt::format("it begins with batch {}, the one before ends with batch {}",
                              segment.header.first_batch, expected_sequence_ - 1));
  }

  Status ReplayNewest() {
    for (const ScannedBatch& batch : newest_batches_) {
      RUTILE_RETURN_IF_ERROR(Apply(newest(), batch));
    }
    return Status();
  }

  Status CheckRegions() {
    for (const auto& [id, region] : out_.index.regions()) {
      if (out_.contradicted.contains(id)) continue;
      const Status status = LogIndex::CheckComplete(id, region);
      if (status.ok()) continue;
      out_.contradicted.insert(id);
      RUTILE_RETURN_IF_ERROR(
          Report(FindingKind::kIncompleteRegion, newest().path, out_.end.end, status.message()));
    }
    return Status();
  }

  FileSystem& files_;
  const std::string directory_;
  const LogVisitor& visitor_;
  Recovered out_;
  std::vector<ScannedBatch> newest_batches_;
  // The sequence number with which the next segment must begin, or zero if it is unknown.
  std::uint64_t expected_sequence_ = 0;
};

}  // namespace

Result<Recovered> ReadLog(FileSystem& files, const std::string& directory,
                          const LogVisitor& visitor) {
  return LogReader(files, directory, visitor).Run();
}

Result<Recovered> Recover(FileSystem& files, const Options& options) {
  const LogVisitor visitor{.on_finding = [](const Finding& finding) {
    return finding.PreventsStartup() ? ToStatus(finding) : Status();
  }};
  RUTILE_ASSIGN_OR_RETURN(Recovered recovered, ReadLog(files, options.directory, visitor));
  // The data may exist only in the page cache. After a failed sync, the kernel marks the pages
  // clean, and no later sync writes them to disk. Writing them again does.
  if (!recovered.segments.empty()) {
    const Segment& newest = *recovered.segments.rbegin()->second;
    const std::string_view image(recovered.newest_image);
    RUTILE_RETURN_IF_ERROR(newest.file->WriteAt(0, image.substr(0, recovered.end.end))
                               .WithContext("write of " + newest.path));
    RUTILE_RETURN_IF_ERROR(newest.file->Sync().WithContext("sync of " + newest.path));
  }
  recovered.newest_image = std::string();
  return recovered;
}

}  // namespace rutile::wal
