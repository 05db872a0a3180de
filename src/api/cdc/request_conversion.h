#pragma once

#include <cstddef>
#include <string_view>

#include "base/key_range.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "feed/events.h"

namespace cdcpb {
class ChangeDataRequest;
}  // namespace cdcpb

// Interprets the requests of cdcpb.ChangeData. The rules for versions and ranges are TiKV's.
namespace rutile::rpc::cdc {

// The longest key that a registration may name. It is far above the longest key that can be stored.
inline constexpr std::size_t kMaxBoundBytes = std::size_t{256} << 10;

// How a stream was opened.
struct CallKind {
  bool is_v2 = false;           // The call is EventFeedV2.
  bool is_multiplexed = false;  // The client has asked for `stream-multiplexing`.
};

// What a stream's client expects. The call and its first request decide that.
struct Dialect {
  bool batches_resolved_ts = false;  // Otherwise each region gets an event of its own.
  bool checks_cluster_id = false;
  bool is_multiplexed = false;  // A ResolvedTs has the request id.
  // client-java ignores error events, and notices only the end of the call.
  bool ends_after_error = false;
  // Only Rutile's client waits after `server_is_busy`. TiCDC registers again at once.
  bool backs_off = false;
};

// Parses the header `features` of EventFeedV2. Returns kUnimplemented for an unknown feature.
Result<CallKind> ParseFeatures(std::string_view header);

Dialect DialectOf(CallKind call, const cdcpb::ChangeDataRequest& first);

struct ConvertedRequest {
  feed::Request request = {};
  // The keys that the registration covers, in the form that clients send. It may be empty().
  KeyRange keys = {};
};

// Converts a registration for a region with the boundaries `region`. The result covers no key
// outside the region and, in API V2, no key of the other key mode. Returns kInvalidArgument if no
// region could serve the request.
Result<ConvertedRequest> ConvertRequest(const cdcpb::ChangeDataRequest& request,
                                        const KeyRange& region, codec::ApiVersion api);

}  // namespace rutile::rpc::cdc
