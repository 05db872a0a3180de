#include "node/status/listed_fences.h"

#include <fmt/core.h>

#include <string>

#include "base/hex.h"
#include "base/printable.h"
#include "codec/fences.h"

namespace rutile::node {
namespace {

std::string DescribeFencedRange(const codec::FencedRange& range) {
  const char* const kind = range.is_raw ? "raw" : "transactional";
  const auto& [lower, upper] = range.keys;
  if (range.keys == KeyRange()) return fmt::format("all {} keys", kind);
  if (range.keys == KeyRange::WithPrefix(lower))
    return fmt::format("{} keys with the prefix {}", kind, EscapeBytes(lower));
  return fmt::format("{} keys in [{}, {})", kind, EscapeBytes(lower),
                     upper.empty() ? "end" : EscapeBytes(upper));
}

}  // namespace

std::vector<ListedFence> ListFences(std::string_view encoded) {
  std::vector<ListedFence> listed;
  const codec::FenceTable table = codec::DecodeFences(encoded).value_or(codec::FenceTable());
  for (const codec::Fence& fence : table.fences) {
    std::string keys;
    for (const codec::FencedRange& range : fence.ranges) {
      keys += (keys.empty() ? "" : " and ") + DescribeFencedRange(range);
    }
    listed.push_back({Printable(fence.name), Printable(fence.description), keys});
  }
  return listed;
}

}  // namespace rutile::node
