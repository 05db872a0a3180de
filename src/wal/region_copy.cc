#include "wal/region_copy.h"

#include <fmt/core.h>

#include <iterator>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "codec/crc32c.h"
#include "codec/fields.h"
#include "codec/integers.h"
#include "wal/format/entry_block.h"
#include "wal/format/format.h"
#include "wal/format/read_extent.h"
#include "wal/recovery/recovery.h"

namespace rutile::wal {
namespace {

constexpr std::string_view kMagic = "RutileRL";
constexpr std::uint32_t kVersion = 1;
constexpr std::size_t kPrefixBytes = 16;  // The magic, version and checksum.

Status CorruptFileError(std::uint64_t offset, const std::string& what) {
  return Status(
      Code::kCorruption,
      fmt::format("at offset {}: {}; export the region again, or use another copy of the file",
                  offset, what));
}

Status ReadEntries(codec::Reader& reader, std::uint64_t file_bytes, LogSlice* slice) {
  const std::uint64_t count = reader.Varint();
  Index index = slice->prev.index;
  for (std::uint64_t i = 0; i < count; ++i) {
    const std::uint64_t at = file_bytes - reader.rest().size();
    Entry& entry = slice->entries.emplace_back();
    index = index.Next();
    entry.id = {.term = Term(reader.Varint()), .index = index};
    const std::optional<EntryType> type = EntryTypeOf(reader.Fixed8());
    entry.payload = Bytes::Copy(reader.Bytes());
    if (!reader.ok()) return CorruptFileError(at, "entry " + ToString(index) + " is truncated");
    if (!type) return CorruptFileError(at, "entry " + ToString(index) + " has an unknown type");
    entry.type = *type;
  }
  return Status();
}

}  // namespace

// Lists the fields that precede the entries.
void Fields(auto& io, codec::Is<RegionCopy> auto& copy) {
  io(copy.region, copy.peer, copy.mark_term, copy.mark_epoch, copy.slice.prev.index,
     copy.slice.prev.term, copy.state);
}

std::string EncodeRegionCopy(const RegionCopy& copy) {
  std::string body;
  codec::PutFixed64(&body, 0);
  codec::FieldWriter writer(&body);
  writer(copy, copy.slice.entries.size());
  for (const Entry& entry : copy.slice.entries) {
    writer(entry.id.term, codec::Fixed(entry.type), entry.payload.view());
  }
  codec::EncodeFixed64(body.data(), kPrefixBytes + body.size());
  std::string out(kMagic);
  codec::PutFixed32(&out, kVersion);
  codec::PutFixed32(&out, codec::Crc32c(body));
  return out + body;
}

Result<RegionCopy> DecodeRegionCopy(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  if (reader.Raw(kMagic.size()) != kMagic) {
    return CorruptFileError(0, "this is not an exported region log");
  }
  const std::uint32_t version = reader.Fixed32();
  const std::uint32_t crc = reader.Fixed32();
  if (!reader.ok()) return CorruptFileError(bytes.size(), "the file is truncated");
  if (version != kVersion) {
    return Status(Code::kFailedPrecondition,
                  fmt::format("at offset 8: written in format {}, but this build supports only "
                              "format {}: use the newer build",
                              version, kVersion));
  }
  const std::string_view body = reader.rest();
  const std::uint64_t size = reader.Fixed64();
  if (!reader.ok() || size > bytes.size()) {
    return CorruptFileError(bytes.size(),
                            fmt::format("the file is truncated; it had {} bytes", size));
  }
  if (codec::Crc32c(body) != crc) return CorruptFileError(12, "checksum mismatch");
  RegionCopy copy = reader.Read<RegionCopy>();
  RUTILE_RETURN_IF_ERROR(ReadEntries(reader, bytes.size(), &copy.slice));
  if (!reader.Done() || copy.region.IsZero() || !copy.slice.Validate()) {
    return CorruptFileError(kPrefixBytes,
                            "the checksum is valid, but the contents are inconsistent");
  }
  return copy;
}

Result<RegionCopy> CopyRegion(FileSystem& files, const std::string& directory, RegionId region) {
  const LogVisitor visitor{.on_finding = StopAtDamage};
  RUTILE_ASSIGN_OR_RETURN(const Recovered log, ReadLog(files, directory, visitor));
  const RegionIndex* const index = log.index.Find(region);
  if (index == nullptr) {
    return Status(Code::kNotFound, "the log has no region " + ToString(region) +
                                       "; `rutile wal stats` lists the regions");
  }
  RegionCopy copy{.region = region,
                  .peer = index->peer,
                  .mark_term = index->mark_term,
                  .mark_epoch = index->mark_epoch,
                  .slice = {.prev = index->base},
                  .state = index->state};
  std::uint64_t bytes = 0;
  for (const auto& [last, extent] : index->extents) {
    RUTILE_ASSIGN_OR_RETURN(Entries entries,
                            ReadExtentEntries(*log.segments.at(extent.segment), region, extent));
    for (const Entry& entry : entries) bytes += entry.payload.size();
    if (bytes > kMaxCopyBytes) {
      return Status(
          Code::kResourceExhausted,
          fmt::format("the log of region {} has more than {} bytes of entries, which is too large "
                      "to import atomically; copy the whole data directory instead",
                      ToString(region), kMaxCopyBytes));
    }
    std::move(entries.begin(), entries.end(), std::back_inserter(copy.slice.entries));
  }
  return copy;
}

Status CheckImport(FileSystem& files, const Options& options, const RegionCopy& copy,
                   bool replace) {
  const LogVisitor visitor{.on_finding = StopAtDamage};
  RUTILE_ASSIGN_OR_RETURN(const Recovered log, ReadLog(files, options.directory, visitor));
  if (const RegionIndex* const known = log.index.Find(copy.region); known != nullptr && !replace) {
    return Status(Code::kAlreadyExists,
                  "the log has region " + ToString(copy.region) + " already, with peer " +
                      ToString(known->peer) + ", (" + ToString(known->base) + ", " +
                      ToString(known->last) +
                      "]; pass --replace to overwrite it with the log in the file");
  }
  return {};
}

Status ImportRegion(FileSystem& files, const Options& options, const RegionCopy& copy,
                    bool replace) {
  RUTILE_RETURN_IF_ERROR(CheckImport(files, options, copy, replace));
  RUTILE_ASSIGN_OR_RETURN(const Wal::Opened opened, Wal::Open(files, options));
  // Remove the old log and write the new one in a single atomic batch.
  const RegionWrite remove_old{.region = copy.region, .peer = copy.peer, .clean = true};
  RUTILE_RETURN_IF_ERROR(opened.wal->Write({remove_old,
                                            {.region = copy.region,
                                             .peer = copy.peer,
                                             .term = copy.mark_term,
                                             .epoch = copy.mark_epoch,
                                             .slice = copy.slice,
                                             .state = copy.state}}));
  return opened.wal->Sync();
}

}  // namespace rutile::wal
