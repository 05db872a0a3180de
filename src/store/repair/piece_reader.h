#pragma once

#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/apply/apply_backlog.h"
#include "store/repair/piece_message.h"

namespace rutile::store {

// Returns whether `range` has user data, and only of the view's region.
bool HasUserData(const AppliedView& view, const DataRange& range);

// Answers `query` from `view` with about a megabyte at most. The piece ends where one of
// `unreadable` begins. Fails if it meets other damage. Blocking.
Result<PieceReply> ReadPiece(const PieceQuery& query, const AppliedView& view,
                             const std::vector<engine::UnreadableRange>& unreadable);

}  // namespace rutile::store
