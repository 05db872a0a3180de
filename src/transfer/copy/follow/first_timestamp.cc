#include "transfer/copy/follow/first_timestamp.h"

#include <optional>

namespace rutile::copy {

Result<std::uint64_t> AwaitFirstTimestamp(job::Cluster& source, job::BlockingWatch& watch,
                                          const std::function<Status()>& check) {
  for (std::optional<std::uint64_t> established_at;;) {
    RUTILE_RETURN_IF_ERROR(check());
    const Result<std::optional<client::WatchBatch>> next = watch.Next(Milliseconds(100));
    RUTILE_RETURN_IF_ERROR(next.status().WithContext("the source's change feed"));
    const std::optional<client::WatchBatch>& batch = next.value();
    if (!batch) continue;
    if (!established_at) {
      RUTILE_ASSIGN_OR_RETURN(established_at, source.GetTimestamp());
    }
    if (batch->resolved_ts == 0 || batch->resolved_ts >= established_at) return batch->resolved_ts;
  }
}

}  // namespace rutile::copy
