#include "api/pd/route_lookup.h"

#include <atomic>
#include <utility>

#include "api/common/rounded_regions.h"
#include "codec/boundaries.h"

namespace rutile::rpc {
namespace {

constexpr std::uint32_t kHasLookedUpRawKey = 1;
constexpr std::uint32_t kHasRequestedTimestamps = 2;
// The next two bits count the lookups without a leader, modulo four.
constexpr std::uint32_t kOneLookup = 4;
constexpr std::uint32_t kLookupCount = 3 * kOneLookup;

// Returns the flags that tell a raw client from a transactional one.
std::uint32_t ClientKind(const ConnectionFlags& flags) {
  return flags & (kHasLookedUpRawKey | kHasRequestedTimestamps);
}

bool IsOwnClient(const ConnectionFlags* flags, std::string_view caller_id) {
  // The clients of earlier releases send no caller_id.
  return caller_id == codec::kExactBoundariesCaller ||
         (flags != nullptr && (*flags & kIsOwnClient) != 0);
}

std::optional<placement::Route> RoundRoute(std::optional<placement::Route> route) {
  if (!route) return std::nullopt;
  std::optional<store::Region> region = RoundBoundaries(std::move(route->region));
  if (!region) return std::nullopt;
  route->region = *std::move(region);
  return route;
}

// Some raw keys are valid encodings, such as a byte and the 64-bit number 248. The boundaries of
// their regions are keys of the same application, and so tend to have their prefix and length.
bool ResemblesRawBoundary(std::string_view key, const std::optional<placement::Route>& route) {
  const auto resembles = [key](std::string_view boundary) {
    return boundary.size() == key.size() && boundary.front() == key.front() &&
           codec::IsRawBoundary(boundary);
  };
  return route && (resembles(route->region.start_key) || resembles(route->region.end_key));
}

std::string EncodeIfEmpty(std::string_view key) {
  return key.empty() ? codec::EncodeMemcomparable(key) : std::string(key);
}

}  // namespace

void RecordTimestampRequest(ConnectionFlags* flags) {
  SetConnectionFlag(flags, kHasRequestedTimestamps);
}

bool RejectsLookupWithoutLeader(ConnectionFlags* flags, std::string_view caller_id) {
  if (flags == nullptr || IsOwnClient(flags, caller_id)) return false;
  std::uint32_t before = *flags;
  while (!flags->compare_exchange_weak(
      before, (before & ~kLookupCount) | ((before + kOneLookup) & kLookupCount))) {
  }
  return (before & kLookupCount) == kLookupCount;
}

RouteLookup::RouteLookup(const placement::RegionDirectory& directory, ConnectionFlags* flags,
                         std::string_view caller_id, bool has_transactional_keys)
    : directory_(directory),
      flags_(flags),
      wants_exact_(IsOwnClient(flags, caller_id)),
      has_transactional_keys_(has_transactional_keys) {}

bool RouteLookup::IsRounded(std::string_view key) const {
  if (wants_exact_) return false;
  // Some transactional clients do not encode the empty key.
  if (key.empty() && flags_ != nullptr && ClientKind(*flags_) == kHasRequestedTimestamps)
    return true;
  if (codec::IsEncodedKey(key)) {
    if (flags_ == nullptr || (*flags_ & kHasRequestedTimestamps) != 0) return true;
    if (!has_transactional_keys_) return false;
    if (ClientKind(*flags_) == 0 && !ResemblesRawBoundary(key, directory_.FindRoute(key)))
      return true;
  }
  SetConnectionFlag(flags_, kHasLookedUpRawKey);
  return false;
}

std::optional<placement::Route> RouteLookup::Find(std::string_view key) const {
  return IsRounded(key) ? RoundRoute(directory_.FindRoute(EncodeIfEmpty(key)))
                        : directory_.FindRoute(key);
}

std::optional<placement::Route> RouteLookup::FindBefore(std::string_view key) const {
  std::optional<placement::Route> route = directory_.FindRouteBefore(key);
  if (!IsRounded(key)) return route;
  for (; route; route = directory_.FindRouteBefore(route->region.start_key)) {
    if (std::optional<placement::Route> rounded = RoundRoute(route)) return rounded;
  }
  return std::nullopt;
}

std::optional<placement::Route> RouteLookup::FindById(std::uint64_t id) const {
  const std::optional<placement::Route> route = directory_.FindRoute(codec::ResolveRegionAlias(id));
  const bool is_transactional =
      !wants_exact_ && flags_ != nullptr && ClientKind(*flags_) == kHasRequestedTimestamps;
  return codec::IsRegionAlias(id) || is_transactional ? RoundRoute(route) : route;
}

std::vector<placement::Route> RouteLookup::Scan(const std::string& start, std::string_view end,
                                                std::size_t limit) const {
  if (!IsRounded(start)) return directory_.ScanRoutes(start, end, limit);
  std::vector<placement::Route> routes;
  // Omitted regions do not count toward the limit, so it may take several pages to reach it.
  const std::string first = EncodeIfEmpty(start);
  for (std::string from = first; !from.empty() && (end.empty() || from < end || from == first);) {
    const std::size_t wanted = limit == 0 ? 0 : limit - routes.size();
    std::vector<placement::Route> page = directory_.ScanRoutes(from, end, wanted);
    if (page.empty()) break;
    const bool is_last = page.size() != wanted;
    from = codec::RoundUpBoundary(page.back().region.end_key);
    for (placement::Route& route : page) {
      std::optional<placement::Route> rounded = RoundRoute(std::move(route));
      if (rounded && (end.empty() || rounded->region.start_key < end)) {
        routes.push_back(*std::move(rounded));
      }
    }
    if (is_last || routes.size() == limit) break;
  }
  return routes;
}

}  // namespace rutile::rpc
