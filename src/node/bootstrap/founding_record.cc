#include "node/bootstrap/founding_record.h"

#include "codec/fields.h"
#include "node/bootstrap/checked_file.h"

namespace rutile::node {
namespace {

constexpr CheckedFile kFoundingFile{.name = "FOUNDING", .magic = "rutile-founding\n"};

}  // namespace

// The values of the map have a fixed width, which one list of fields cannot express.
void Fields(codec::FieldWriter& io, const Founding& founding) {
  io(codec::Fixed(founding.cluster), founding.directories.size());
  for (const auto& [store, directory] : founding.directories) io(store, codec::Fixed(directory));
}
void Fields(codec::FieldReader& io, Founding& founding) {
  io(codec::Fixed(founding.cluster));
  for (std::uint64_t left = io.Varint(); io.ok() && left > 0; --left) {
    io(codec::Fixed(founding.directories[io.Read<StoreId>()]));
  }
}

void Fields(auto& io, codec::Is<FounderVotes> auto& votes) {
  io(codec::Fixed(votes.directory), votes.promised, votes.accepted_ballot, votes.accepted,
     codec::Fixed(votes.has_seen_cluster));
}
void Fields(auto& io, codec::Is<FoundingRecord> auto& record) {
  io(codec::Fixed(record.list), record.store, record.name, record.votes,
     codec::Fixed(record.cluster), record.founding);
}

Result<FoundingRecord> LoadFoundingRecord(FileSystem& files) {
  RUTILE_ASSIGN_OR_RETURN(const std::string body, kFoundingFile.Load(files));
  FoundingRecord record;
  if (!codec::DecodeFields(body, record)) return kFoundingFile.Damaged();
  return record;
}

Status SaveFoundingRecord(FileSystem& files, const FoundingRecord& record) {
  return kFoundingFile.Save(files, codec::EncodeFields(record));
}

Status RemoveFoundingRecord(FileSystem& files) {
  if (!files.Exists(kFoundingFile.name)) return {};
  RUTILE_RETURN_IF_ERROR(files.Remove(kFoundingFile.name));
  return files.SyncDirectory(".");
}

}  // namespace rutile::node
