#include "api/common/request_validation.h"

#include <fmt/core.h>

#include "transport/received_error.h"

namespace rutile::rpc {
namespace {

std::string ApiVersionError(kvrpcpb::APIVersion requested, const std::string& why) {
  return "ApiVersionNotMatched: API version " + kvrpcpb::APIVersion_Name(requested) +
         " is not supported" + why;
}

}  // namespace

Status CheckCluster(const kvrpcpb::Context& context, ClusterId cluster) {
  if (context.cluster_id() == 0 || context.cluster_id() == cluster.value()) return {};
  return Status(
      Code::kInvalidArgument, Reason::kOtherCluster,
      fmt::format("mismatch cluster id: the request is for cluster {}, this is cluster {}",
                  context.cluster_id(), ToString(cluster)));
}

std::optional<std::string> ValidateRequest(const kvrpcpb::Context& context,
                                           const ServingConfig& config, codec::KeyMode mode) {
  if (const Status status = CheckCluster(context, config.cluster); !status.ok()) {
    return std::string(status.message());
  }
  const kvrpcpb::APIVersion requested = context.api_version();
  if (config.api == codec::ApiVersion::kV2) {
    if (requested == kvrpcpb::V2) return std::nullopt;
    return ApiVersionError(
        requested,
        " by this cluster, which uses API V2; configure the client with V2 and "
        "a keyspace (--keyspace for rutile commands; --from-keyspace or --to-keyspace for a copy)");
  }
  switch (requested) {
    case kvrpcpb::V1: return std::nullopt;
    case kvrpcpb::V1TTL:
      if (mode == codec::KeyMode::kRaw) return std::nullopt;
      return ApiVersionError(requested, " for transactions, only for raw keys; use V1");
    default:
      return ApiVersionError(requested,
                             " by this cluster, which uses API V1; use V1, or a cluster that was " +
                                 std::string(transport::kNeedsApiV2));
  }
}

}  // namespace rutile::rpc
