#include "engine/kv_engine.h"

#include <utility>

#include "base/check.h"
#include "engine/delete_range.h"

namespace rutile::engine {

Status MissedCacheError() { return Status(Code::kDeadlineExceeded, "not cached"); }

std::string_view ToString(ColumnFamily family) {
  switch (family) {
    case ColumnFamily::kDefault: return "default";
    case ColumnFamily::kLock: return "lock";
    case ColumnFamily::kWrite: return "write";
    case ColumnFamily::kMeta: return "meta";
  }
  RUTILE_UNREACHABLE();
}

void WriteBatch::Put(ColumnFamily family, std::string key, std::string value) {
  size_bytes_ += key.size() + value.size();
  changes_.push_back({Kind::kPut, family, std::move(key), std::move(value)});
}

void WriteBatch::Delete(ColumnFamily family, std::string key) {
  size_bytes_ += key.size();
  changes_.push_back({Kind::kDelete, family, std::move(key), {}});
}

void WriteBatch::DeleteRange(ColumnFamily family, std::string begin, std::string end) {
  size_bytes_ += begin.size() + end.size();
  changes_.push_back({Kind::kDeleteRange, family, std::move(begin), std::move(end)});
}

void WriteBatch::Add(Change change) {
  size_bytes_ += change.key.size() + change.value.size();
  changes_.push_back(std::move(change));
}

void WriteBatch::Append(WriteBatch later) {
  size_bytes_ += later.size_bytes_;
  for (Change& change : later.changes_) changes_.push_back(std::move(change));
}

void WriteBatch::Clear() {
  changes_.clear();
  size_bytes_ = 0;
}

std::uint64_t KvEngine::LargestValueBytes(const Bounds& bounds) const {
  const std::unique_ptr<const Snapshot> snapshot = GetSnapshot();
  const std::unique_ptr<Iterator> iterator = snapshot->NewIterator(ColumnFamily::kDefault, bounds);
  std::uint64_t largest = 0;
  for (iterator->Seek(bounds.lower); iterator->Valid(); iterator->Next()) {
    if (iterator->value().size() > largest) largest = iterator->value().size();
  }
  return largest;
}

Status KvEngine::DropDamaged(const Damage& sst) {
  return Status(Code::kUnimplemented, "this engine cannot drop an SST: " + sst.what);
}

Status KvEngine::MarkLost(const UnreadableRange& range) {
  return Status(Code::kUnimplemented, "this engine does not track lost ranges: " + range.what);
}

Status KvEngine::BeginRefill(ColumnFamily /*family*/, const std::string& /*begin*/,
                             const std::string& /*end*/) {
  return {Code::kUnimplemented, "this engine does not track lost ranges"};
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): an override adds to the batch.
Status KvEngine::FinishRefill(const std::string& /*end*/, WriteBatch /*records*/) {
  return {Code::kUnimplemented, "this engine does not track lost ranges"};
}

Status KvEngine::Discard(ColumnFamily family, const std::string& begin, const std::string& end) {
  if (end != begin + '\0') return DeleteEachKey(*this, family, begin, end);
  WriteBatch batch;
  batch.Delete(family, begin);  // A single key needs no scan.
  return Write(batch);
}

}  // namespace rutile::engine
