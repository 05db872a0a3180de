#include "monitoring/history/segment_log.h"

#include <fmt/core.h>

#include "base/text.h"
#include "codec/crc32c.h"
#include "codec/integers.h"

namespace rutile::monitoring {
namespace {

constexpr std::string_view kSegmentMagic = "rutile history 1\n";
// Segments are far smaller. The limit protects the node's memory from a foreign file.
constexpr std::size_t kMaxSegmentBytes = std::size_t{16} << 20;

// Appends the records of a segment up to the first damaged one.
void ReadSegment(FileSystem& files, const std::string& path, std::vector<std::string>* records) {
  const Result<std::unique_ptr<File>> file = files.Open(path);
  if (!file.ok()) return;
  const Result<std::uint64_t> size = file.value()->Size();
  if (!size.ok() || size.value() > kMaxSegmentBytes) return;
  const Result<std::string> bytes = file.value()->ReadAt(0, size.value());
  if (!bytes.ok()) return;
  codec::Reader reader(bytes.value());
  if (reader.Raw(kSegmentMagic.size()) != kSegmentMagic) return;
  while (true) {
    const std::uint32_t checksum = reader.Fixed32();
    const std::string_view record = reader.Bytes();
    // Zeros, which a power failure may leave, would pass as an empty record.
    if (record.empty() || codec::Crc32c(record) != checksum) return;
    records->emplace_back(record);
  }
}

}  // namespace

std::vector<std::string> SegmentLog::Load() {
  const Result<std::vector<std::string>> names = files_.List(directory_);
  if (!names.ok()) return {};
  for (const std::string& name : names.value()) {
    const std::uint64_t segment = ParseInteger<std::uint64_t>(name).value_or(0);
    if (name == std::to_string(segment)) counts_[segment] = 0;
  }
  std::vector<std::string> records;
  for (auto& [segment, count] : counts_) {
    const std::size_t before = records.size();
    ReadSegment(files_, PathOf(segment), &records);
    count = records.size() - before;
  }
  return records;
}

Status SegmentLog::Append(std::string_view record) {
  if (file_ == nullptr || counts_.rbegin()->second * 4 >= capacity_) {
    RUTILE_RETURN_IF_ERROR(BeginSegment());
  }
  std::string bytes(offset_ == 0 ? kSegmentMagic : "");
  codec::PutFixed32(&bytes, codec::Crc32c(record));
  codec::PutBytes(&bytes, record);
  Status status = file_->WriteAt(offset_, bytes);
  if (status.ok()) {
    offset_ += bytes.size();
    ++counts_.rbegin()->second;
  } else {
    file_.reset();
  }
  DeleteOldSegments();
  return status;
}

std::string SegmentLog::PathOf(std::uint64_t segment) const {
  return fmt::format("{}/{}", directory_, segment);
}

Status SegmentLog::BeginSegment() {
  file_.reset();
  // A segment without records is replaced, so that a full disk does not push out the good ones.
  const std::uint64_t segment =
      counts_.empty() ? 1 : counts_.rbegin()->first + (counts_.rbegin()->second > 0 ? 1 : 0);
  if (!files_.Exists(directory_)) RUTILE_RETURN_IF_ERROR(files_.CreateDirectories(directory_));
  RUTILE_ASSIGN_OR_RETURN(file_, files_.Create(PathOf(segment)));
  counts_[segment] = 0;
  offset_ = 0;
  return {};
}

void SegmentLog::DeleteOldSegments() {
  std::size_t total = 0;
  for (const auto& [segment, count] : counts_) total += count;
  while (counts_.size() > kMaxSegments || total - counts_.begin()->second >= capacity_) {
    // A file that cannot be deleted is found again at the next start.
    static_cast<void>(files_.Remove(PathOf(counts_.begin()->first)));
    total -= counts_.begin()->second;
    counts_.erase(counts_.begin());
  }
}

}  // namespace rutile::monitoring
