#include "client/watch/spill_file.h"

#include <string>

#include "client/watch/change_buffer.h"
#include "codec/fields.h"

namespace rutile::client {

// Lists the fields that a put or a deletion has.
void Fields(auto& io, codec::Is<Change> auto& row) {
  io(codec::Fixed(row.kind), row.key, row.value, row.start_ts, row.commit_ts, row.expires_at,
     row.old_value);
}
void Fields(auto& io, codec::Is<SpillFile::Chunk> auto& chunk) {
  io(chunk.first_ts, chunk.offset, chunk.size, chunk.memory);
}

// The newest chunk is written first, so that each can begin with the position of its successor.
Status SpillFile::AddRun(const std::vector<const Change*>& rows, std::size_t chunk_bytes) {
  if (storage_.file == nullptr && create_) {
    RUTILE_ASSIGN_OR_RETURN(storage_, create_());
  }
  Chunk chunk;
  for (auto row = rows.rbegin(); row != rows.rend();) {
    std::string out = codec::EncodeFields(chunk);
    for (chunk = {.offset = size_}; row != rows.rend() && chunk.memory <= chunk_bytes; ++row) {
      codec::FieldWriter{&out}(**row);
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
  Chunk next;
  std::vector<Change> rows;
  if (!codec::DecodeFields(bytes, next, codec::Rest(rows)) || bytes.size() != chunk.size) {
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
