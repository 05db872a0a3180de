#include "client/watch/spill_file.h"

#include <string>

#include "client/watch/change_buffer.h"
#include "codec/integers.h"

namespace rutile::client {
namespace {

void PutSpilledRow(std::string* out, const Change& row) {
  codec::PutFixed8(out, static_cast<std::uint8_t>(row.kind));
  codec::PutBytes(out, row.key);
  codec::PutBytes(out, row.value);
  for (const auto time : {row.start_ts, row.commit_ts, row.expires_at}) codec::PutVarint(out, time);
  codec::PutFixed8(out, row.old_value ? 1 : 0);
  if (row.old_value) codec::PutBytes(out, *row.old_value);
}

Change GetSpilledRow(codec::Reader& in) {
  Change row{.kind = static_cast<Change::Kind>(in.Fixed8()),
             .key = std::string(in.Bytes()),
             .value = std::string(in.Bytes()),
             .start_ts = in.Varint(),
             .commit_ts = in.Varint(),
             .expires_at = in.Varint()};
  if (in.Fixed8() != 0) row.old_value = in.Bytes();
  return row;
}

}  // namespace

// The newest chunk is written first, so that each can begin with the position of its successor.
Status SpillFile::AddRun(const std::vector<const Change*>& rows, std::size_t chunk_bytes) {
  if (storage_.file == nullptr && create_) {
    RUTILE_ASSIGN_OR_RETURN(storage_, create_());
  }
  Chunk chunk;
  for (auto row = rows.rbegin(); row != rows.rend();) {
    std::string out;
    for (const auto field : {chunk.first_ts, chunk.offset, chunk.size, chunk.memory}) {
      codec::PutVarint(&out, field);
    }
    for (chunk = {.offset = size_}; row != rows.rend() && chunk.memory <= chunk_bytes; ++row) {
      PutSpilledRow(&out, **row);
      chunk.first_ts = (*row)->commit_ts;
      chunk.memory += MemoryOf(**row);
    }
    chunk.size = out.size();
    size_ += out.size();
    if (size_ > storage_.max_bytes) return Status(Code::kResourceExhausted, "no temporary space");
    RUTILE_RETURN_IF_ERROR(storage_.file->WriteAt(chunk.offset, out));
  }
  if (chunk.size != 0) runs_.insert(chunk);
  return {};
}

Result<std::vector<Change>> SpillFile::TakeOldest() {
  const Chunk chunk = runs_.extract(runs_.begin()).value();
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes, storage_.file->ReadAt(chunk.offset, chunk.size));
  codec::Reader in(bytes);
  const Chunk next{in.Varint(), in.Varint(), in.Varint(), in.Varint()};
  std::vector<Change> rows;
  while (in.ok() && !in.Done()) rows.push_back(GetSpilledRow(in));
  if (!in.ok() || bytes.size() != chunk.size) {
    return Status(Code::kIoError,
                  "the watch's temporary file is damaged; check the disk of TMPDIR");
  }
  if (next.size != 0) runs_.insert(next);
  if (runs_.empty()) Clear();
  return rows;
}

void SpillFile::Clear() {
  storage_ = {};
  size_ = 0;
  runs_.clear();
}

}  // namespace rutile::client
