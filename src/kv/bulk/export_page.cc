#include "kv/bulk/export_page.h"

#include <algorithm>
#include <utility>

#include "codec/memcomparable.h"

namespace rutile::kv {

PageWriter::PageWriter(ExportRequest request) : request_(std::move(request)) {
  page_.kept.resize((request_.known.size() + 7) / 8);
}

std::size_t PageWriter::Add(const pairs::Pair& pair) {
  const std::size_t before = page_.pairs.size();
  pairs::Append(pair, &page_.pairs);
  const std::string_view record = std::string_view(page_.pairs).substr(before);
  if (request_.known.empty()) return record.size();
  const pairs::Fingerprint fingerprint = pairs::Fingerprint::Of(record, request_.seed);
  const auto found = std::ranges::lower_bound(request_.known, fingerprint);
  if (found == request_.known.end() || *found != fingerprint) return record.size();
  const auto index = static_cast<std::size_t>(found - request_.known.begin());
  page_.kept[index / 8] = static_cast<char>(page_.kept[index / 8] | 1 << index % 8);
  page_.kept_bytes += record.size();
  page_.pairs.resize(before);
  return 0;
}

void PageWriter::FinishRegion(const store::Region& region, bool is_encoded) {
  if (region.end_key.empty()) return;
  std::string next_key =
      is_encoded ? codec::MemcomparableLowerBound(region.end_key) : region.end_key;
  if (range().Contains(next_key)) page_.next = std::move(next_key);
}

}  // namespace rutile::kv
