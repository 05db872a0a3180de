#pragma once

#include <string>

#include "engine/kv_engine.h"
#include "store/apply/state_machine.h"

namespace rutile::store {

// Makes the current entry of `batch` delete [begin, end), which may have any size. The bulk of the
// work is deferred to a BlockingStep.
void DeferRangeDeletion(ApplyBatch& batch, engine::ColumnFamily family, std::string begin,
                        std::string end);

}  // namespace rutile::store
