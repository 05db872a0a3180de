#include "txn/actions/resolve.h"

#include <optional>
#include <utility>

#include "txn/actions/commit.h"
#include "txn/actions/rollback.h"

namespace rutile::txn {

Result<Outcome> Resolve(mvcc::Reader& reader, const ResolveRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "resolve"));
  std::vector<std::string> keys;
  const bool takes_all = request.has_named_keys && request.start_ts > reader.safe_point();
  for (const std::string& key : request.keys) {
    if (!takes_all) {
      RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Lock> lock, reader.LoadLock(key));
      if (!lock || lock->FindByStartTs(request.start_ts) == nullptr) continue;
    }
    keys.push_back(key);
  }
  if (keys.empty()) return Outcome();
  if (request.commit_ts.IsZero()) {
    return Rollback(reader, {.keys = std::move(keys), .start_ts = request.start_ts});
  }
  return Commit(
      reader,
      {.keys = std::move(keys), .start_ts = request.start_ts, .commit_ts = request.commit_ts});
}

}  // namespace rutile::txn
