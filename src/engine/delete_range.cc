#include "engine/delete_range.h"

#include <memory>
#include <utility>

#include "base/diagnostics/buggify.h"

namespace rutile::engine {
namespace {

constexpr std::size_t kStepBytes = std::size_t{1} << 20;

// Appends deletions of the keys from `*begin` on to `batch`, until the batch reaches kStepBytes. If
// keys remain, advances `*begin` to the first of them and returns true.
Result<bool> AppendNextDeletions(const KvEngine& engine, ColumnFamily family,
                                 const std::string& end, std::string* begin, WriteBatch* batch) {
  const std::unique_ptr<const Snapshot> snapshot = engine.GetSnapshot();
  const std::unique_ptr<Iterator> iterator =
      snapshot->NewIterator(family, {.lower = *begin, .upper = end, .is_bulk = true});
  for (iterator->Seek(*begin); iterator->Valid(); iterator->Next()) {
    if (batch->size_bytes() >= kStepBytes ||
        (!batch->empty() && RUTILE_BUGGIFY("buggify engine: a range is deleted in small steps"))) {
      *begin = iterator->key();
      return true;
    }
    batch->Delete(family, std::string(iterator->key()));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return false;
}

}  // namespace

Status DeleteRange(KvEngine& engine, ColumnFamily family, const std::string& begin,
                   const std::string& end, WriteBatch* final_batch) {
  final_batch->DeleteRange(family, begin, end);
  std::string from = begin;
  while (true) {
    WriteBatch batch;
    RUTILE_ASSIGN_OR_RETURN(const bool more,
                            AppendNextDeletions(engine, family, end, &from, &batch));
    if (!more) return {};
    RUTILE_RETURN_IF_ERROR(engine.Write(batch));
  }
}

}  // namespace rutile::engine
