#include "feed/read_ahead.h"

#include <utility>
#include <vector>

#include "env/disk_wait.h"
#include "feed/row_reader.h"
#include "store/read/warm_up.h"

namespace rutile::feed {

void ReadAhead(const Context& context, std::shared_ptr<const engine::Snapshot> snapshot,
               RegionId region, std::span<const std::string> versions, bool wants_old_values) {
  if (context.deps.reads == nullptr || versions.empty()) return;
  const auto read = [snapshot = std::move(snapshot), region, wants_old_values,
                     is_encoded = context.deps.are_raw_keys_encoded](const std::string& key) {
    static_cast<void>(RowReader(*snapshot, region, is_encoded).Read(key, wants_old_values));
  };
  {
    const CachedReadsOnly cached;
    read(versions.back());
    if (!cached.has_missed()) return;
  }
  store::WarmUp(
      *context.deps.reads, versions.size(),
      [read, keys = std::vector(versions.begin(), versions.end())](std::size_t i) {
        read(keys[i]);
      },
      [] {});
}

}  // namespace rutile::feed
