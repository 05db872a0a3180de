#include "node/bootstrap/founding_record.h"

#include "codec/integers.h"
#include "node/bootstrap/checked_file.h"

namespace rutile::node {
namespace {

constexpr CheckedFile kFoundingFile{.name = "FOUNDING", .magic = "rutile-founding\n"};

void PutFounding(std::string* out, const std::optional<Founding>& founding) {
  codec::PutFixed8(out, founding ? 1 : 0);
  if (!founding) return;
  codec::PutFixed64(out, founding->cluster.value());
  codec::PutVarint(out, founding->directories.size());
  for (const auto& [store, directory] : founding->directories) {
    codec::PutVarint(out, store.value());
    codec::PutFixed64(out, directory);
  }
}

std::optional<Founding> ReadFounding(codec::Reader& reader) {
  if (reader.Fixed8() == 0) return std::nullopt;
  Founding founding{.cluster = ClusterId(reader.Fixed64())};
  for (std::uint64_t left = reader.Varint(); reader.ok() && left > 0; --left) {
    const StoreId store(reader.Varint());
    founding.directories[store] = reader.Fixed64();
  }
  return founding;
}

}  // namespace

Result<FoundingRecord> LoadFoundingRecord(FileSystem& files) {
  RUTILE_ASSIGN_OR_RETURN(const std::string body, kFoundingFile.Load(files));
  codec::Reader reader(body);
  FoundingRecord record;
  record.list = ClusterId(reader.Fixed64());
  record.store = StoreId(reader.Varint());
  record.name = reader.Bytes();
  record.votes.directory = reader.Fixed64();
  record.votes.promised = reader.Varint();
  record.votes.accepted_ballot = reader.Varint();
  record.votes.accepted = ReadFounding(reader);
  record.votes.has_seen_cluster = reader.Fixed8() != 0;
  record.cluster = ClusterId(reader.Fixed64());
  record.founding = ReadFounding(reader);
  if (!reader.Done()) return kFoundingFile.Damaged();
  return record;
}

Status SaveFoundingRecord(FileSystem& files, const FoundingRecord& record) {
  std::string body;
  codec::PutFixed64(&body, record.list.value());
  codec::PutVarint(&body, record.store.value());
  codec::PutBytes(&body, record.name);
  codec::PutFixed64(&body, record.votes.directory);
  codec::PutVarint(&body, record.votes.promised);
  codec::PutVarint(&body, record.votes.accepted_ballot);
  PutFounding(&body, record.votes.accepted);
  codec::PutFixed8(&body, record.votes.has_seen_cluster ? 1 : 0);
  codec::PutFixed64(&body, record.cluster.value());
  PutFounding(&body, record.founding);
  return kFoundingFile.Save(files, body);
}

Status RemoveFoundingRecord(FileSystem& files) {
  if (!files.Exists(kFoundingFile.name)) return {};
  RUTILE_RETURN_IF_ERROR(files.Remove(kFoundingFile.name));
  return files.SyncDirectory(".");
}

}  // namespace rutile::node
