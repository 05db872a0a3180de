#include "store/snapshot/snapshot_source.h"

#include <string_view>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {
namespace {

// A chunk ends after this many times its size has been encoded, which bounds the time that it
// takes.
constexpr std::size_t kMaxChunkCompression = 4;

bool IsWorthSsts(const engine::KvEngine& engine, const std::vector<DataRange>& ranges) {
  std::uint64_t bytes = 0;
  for (const DataRange& range : ranges) {
    if (range.family == engine::ColumnFamily::kMeta) continue;
    bytes += engine.ApproximateBytes(range.family, {.lower = range.begin, .upper = range.end});
  }
  return bytes > SnapshotFileWriter::kMaxInlineBytes ||
         RUTILE_BUGGIFY("buggify store: a small snapshot is sent as SSTs");
}

}  // namespace

SnapshotSource::SnapshotSource(engine::KvEngine& engine,
                               std::unique_ptr<const engine::Snapshot> snapshot,
                               std::vector<DataRange> ranges, bool may_send_ssts)
    : engine_(engine),
      snapshot_(std::move(snapshot)),
      ranges_(std::move(ranges)),
      sends_ssts_(may_send_ssts && IsWorthSsts(engine, ranges_)) {}

Result<std::string> SnapshotSource::ReadChunk(std::size_t bytes) {
  std::string chunk;
  // A snapshot that needs a second chunk is likely to fill it. The last record overshoots the
  // limit.
  if (iterator_ != nullptr) chunk.reserve(bytes + bytes / 8);
  const std::uint64_t max_encoded = encoded_bytes_ + kMaxChunkCompression * bytes;
  while (!is_complete() && chunk.size() < bytes && encoded_bytes_ < max_encoded) {
    const std::size_t before = chunk.size();
    RUTILE_RETURN_IF_ERROR(Advance(bytes - before, &chunk));
    if (chunk.size() > before && RUTILE_BUGGIFY("buggify store: a small part of a snapshot")) break;
  }
  return chunk;
}

Status SnapshotSource::Advance(std::size_t room, std::string* chunk) {
  const DataRange& range = ranges_[range_];
  if (iterator_ == nullptr) {
    iterator_ = snapshot_->NewIterator(range.family,
                                       {.lower = range.begin, .upper = range.end, .is_bulk = true});
    iterator_->Seek(range.begin);
  }
  const bool is_at_end = !iterator_->Valid();
  if (is_at_end) RUTILE_RETURN_IF_ERROR(iterator_->status());
  if (sent_ < output_.size()) {
    const std::string_view part = std::string_view(output_).substr(sent_, room);
    AppendSnapshotSstPart(chunk, range.family, part);
    sent_ += part.size();
  } else if (encoder_ == nullptr && sst_records_ > 0) {
    AppendSnapshotSstEnd(chunk, range.family, std::exchange(sst_records_, 0));
  } else if (encoder_ != nullptr && (is_at_end || encoded_bytes_ >= sst_end_)) {
    return FinishSst();
  } else if (is_at_end) {
    iterator_.reset();
    ++range_;
  } else if (sends_ssts_ && range.family != engine::ColumnFamily::kMeta) {
    return Encode(range.family);
  } else {
    AppendSnapshotRecord(chunk, range.family, iterator_->key(), iterator_->value());
    iterator_->Next();
  }
  return {};
}

Status SnapshotSource::Encode(engine::ColumnFamily family) {
  if (encoder_ == nullptr) {
    RUTILE_SOMETIMES(true, "store: a snapshot is sent as SSTs");
    encoder_ = engine_.NewSstEncoder(family);
    sst_end_ = encoded_bytes_ + kSnapshotSstBytes;
  }
  ++sst_records_;
  encoded_bytes_ += iterator_->key().size() + iterator_->value().size();
  RUTILE_RETURN_IF_ERROR(encoder_->Consume(*iterator_));
  output_ = encoder_->TakeBytes();
  sent_ = 0;
  return {};
}

Status SnapshotSource::FinishSst() {
  RUTILE_RETURN_IF_ERROR(encoder_->Finish());
  output_ = std::exchange(encoder_, nullptr)->TakeBytes();
  sent_ = 0;
  return {};
}

}  // namespace rutile::store
