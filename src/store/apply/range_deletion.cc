#include "store/apply/range_deletion.h"

#include <utility>

namespace rutile::store {

void DeferRangeDeletion(ApplyBatch& batch, engine::ColumnFamily family, std::string begin,
                        std::string end) {
  // This deletes what the step leaves, including the entry's own earlier changes.
  batch.changes().DeleteRange(family, begin, end);
  batch.Defer([family, begin = std::move(begin),
               end = std::move(end)](StepContext& context) -> Result<StepProgress> {
    engine::WriteBatch deletion;
    deletion.DeleteRange(family, begin, end);
    RUTILE_RETURN_IF_ERROR(context.engine.DeleteRanges(deletion));
    return StepProgress::Done();
  });
}

}  // namespace rutile::store
