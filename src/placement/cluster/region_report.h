#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/cluster/route_table.h"
#include "placement/state.h"
#include "store/read/read_delegate.h"

// The messages in which a store describes its regions to other nodes. They share a channel with
// StoreHeartbeat and are distinguished by their first byte. docs/internals/formats/peer-message.md
// gives the encoding.
namespace rutile::placement {

// A batch of region heartbeats: the regions that the sender leads, or some of them.
struct RegionReport {
  // A report is closed once it has this size, which bounds the time that its receiver holds a lock.
  static constexpr std::size_t kTargetBytes = std::size_t{32} << 10;

  StoreInfo sender = {};
  std::vector<Route> routes = {};
  // False if the message is malformed after the last entry of `routes`.
  bool is_complete = true;
};

// Encodes the user regions among `replicas` that `sender` leads. It returns at least one report,
// because a report also shows that its sender is up.
std::vector<std::string> EncodeRegionReports(const StoreInfo& sender,
                                             const std::vector<store::LeaseState>& replicas);
// Returns nullopt if `bytes` is another kind of message or its header is malformed.
std::optional<RegionReport> DecodeRegionReport(std::string_view bytes, Instant received_at);

using RegionNumbers = std::map<RegionId, std::uint32_t>;

// A message with one number for each of some regions.
struct RegionStats {
  // The first byte of the message.
  enum class Kind : std::uint8_t {
    kSizeMib = 3,
    kLoad = 5,     // The numbers are requests per second.
    kScatter = 6,  // The regions should be scattered. The numbers have no meaning.
    kSizeKib = 12,
  };

  Kind kind = Kind::kSizeKib;
  std::vector<std::pair<RegionId, std::uint64_t>> values = {};
};

std::string EncodeRegionStats(RegionStats::Kind kind, const RegionNumbers& values);
// Returns nullopt if `bytes` is another kind of message. A malformed tail is ignored.
std::optional<RegionStats> DecodeRegionStats(std::string_view bytes);

}  // namespace rutile::placement
