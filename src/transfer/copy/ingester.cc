#include "transfer/copy/ingester.h"

#include <algorithm>
#include <utility>

namespace rutile::copy {

Status Ingester::Add(std::vector<Pair> pairs) {
  constexpr std::size_t kWriteBytes = std::size_t{1} << 20;
  constexpr std::size_t kWritePairs = 1024;
  // Only an ordinary write can give a TTL without reading the destination's clock.
  const bool has_ttls = std::ranges::any_of(pairs, [](const Pair& p) { return p.ttl.seconds > 0; });
  std::vector<backup::Row> rows;
  rows.reserve(pairs.size());
  for (const Pair& pair : pairs) {
    rows.push_back({.key = destination_.key_codec().EncodeKey(pair.key), .value = pair.value});
  }
  for (std::size_t done = 0; done < pairs.size();) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t ingested,
                            has_ttls || is_denied_ ? 0 : IngestSome(std::span(rows).subspan(done)));
    done += ingested;
    if (ingested > 0) continue;
    Changes changes;
    const std::size_t end = std::min(pairs.size(), done + kWritePairs);
    for (std::size_t bytes = 0; done < end && bytes < kWriteBytes; ++done) {
      bytes += pairs[done].key.size() + pairs[done].value.size();
      changes.puts.push_back(std::move(pairs[done]));
    }
    RUTILE_RETURN_IF_ERROR(destination_.Write(std::move(changes)));
  }
  return {};
}

Result<std::size_t> Ingester::IngestSome(std::span<const backup::Row> rows) {
  RUTILE_RETURN_IF_ERROR(destination_.CheckMayWrite());
  Result<std::size_t> count = ssts_.Ingest(destination_.is_raw(), rows);
  if (!client::IsDenial(count.status())) return count;
  is_denied_ = true;
  return 0;
}

}  // namespace rutile::copy
