#include "monitoring/events/journal_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "codec/crc32c.h"
#include "codec/integers.h"

namespace rutile::monitoring {
namespace {

constexpr char kNewJournalPath[] = "events/journal.new";
// No journal is this large, so the rest of a larger file is not read.
constexpr std::uint64_t kMaxJournalFileBytes = std::uint64_t{80} << 20;

}  // namespace

JournalFile::JournalFile(FileSystem& files, ClusterId cluster, EventJournal& journal)
    : files_(files), journal_(journal), header_("rutile-events 1 " + ToString(cluster) + "\n") {}

Status JournalFile::Load() {
  if (!files_.Exists(kPath)) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, files_.Open(kPath));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          file->ReadAt(0, std::min(size, kMaxJournalFileBytes)));
  codec::Reader reader(bytes);
  if (reader.Raw(header_.size()) != header_) {
    return Status(
        Code::kCorruption,
        std::string(kPath) + " is damaged, or is from another cluster or a later release");
  }
  while (!reader.Done()) {
    const std::size_t offset = bytes.size() - reader.rest().size();
    const std::uint32_t checksum = reader.Fixed32();
    const std::string_view record = reader.Bytes();
    ClusterEvent event;
    // Zeros, which a power failure can leave, would pass as an empty record.
    if (record.empty() || checksum != codec::Crc32c(record) ||
        !event.ParseFromString(std::string(record))) {
      return Status(Code::kCorruption,
                    fmt::format("{} is torn or damaged at offset {}", kPath, offset));
    }
    journal_.Merge(event);
  }
  return {};
}

Status JournalFile::Save() {
  const bool replaces = file_ == nullptr || appended_ >= kMaxAppendedEvents;
  // This cursor also covers the evicted events, so that an idle journal is not scanned again.
  EventCursor arrived = journal_.cursor();
  const std::vector<EventPtr> events = journal_.After(replaces ? EventCursor() : saved_);
  saved_ = std::move(arrived);
  if (events.empty()) return {};
  std::string records;
  for (const EventPtr& event : events) {
    const std::string record = event->SerializeAsString();
    codec::PutFixed32(&records, codec::Crc32c(record));
    codec::PutBytes(&records, record);
    saved_.Advance(*event);
  }
  appended_ = replaces ? 0 : appended_ + events.size();
  Status status = replaces ? Replace(records) : Append(records);
  if (status.ok()) return {};
  file_ = nullptr;
  static_cast<void>(files_.Remove(kNewJournalPath));  // The disk may be short of space.
  return status;
}

Status JournalFile::Replace(const std::string& records) {
  RUTILE_RETURN_IF_ERROR(files_.CreateDirectories(kDirectory));
  RUTILE_ASSIGN_OR_RETURN(file_, files_.Create(kNewJournalPath));
  size_ = 0;
  RUTILE_RETURN_IF_ERROR(Append(header_ + records));
  RUTILE_RETURN_IF_ERROR(files_.Rename(kNewJournalPath, kPath));
  return files_.SyncDirectory(kDirectory);
}

Status JournalFile::Append(const std::string& records) {
  RUTILE_RETURN_IF_ERROR(file_->WriteAt(size_, records));
  size_ += records.size();
  return file_->Sync();
}

}  // namespace rutile::monitoring
