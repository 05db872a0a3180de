// Fuzzes the requests of change feeds. A registration must cover no key outside its region.

#include <string_view>

#include "api/cdc/request_conversion.h"
#include "base/check.h"
#include "codec/memcomparable.h"
#include "fuzz/input.h"
#include "proto/cdcpb.pb.h"

namespace rutile::fuzz {
namespace {

void CheckRegistration(const cdcpb::ChangeDataRequest& request, const KeyRange& region,
                       codec::ApiVersion api) {
  const auto converted = rpc::cdc::ConvertRequest(request, region, api);
  if (!converted.ok()) {
    RUTILE_CHECK(converted.status().code() == Code::kInvalidArgument);
    return;
  }
  const KeyRange& range = converted.value().request.range;
  if (range.empty()) return;
  RUTILE_CHECK(range.lower >= region.lower);
  RUTILE_CHECK(region.upper.empty() || (!range.upper.empty() && range.upper <= region.upper));
}

void Check(std::string_view bytes) {
  static_cast<void>(rpc::cdc::ParseFeatures(bytes));
  cdcpb::ChangeDataRequest request;
  if (!request.ParseFromString(std::string(bytes))) return;
  for (const bool is_v2 : {false, true}) rpc::cdc::DialectOf({.is_v2 = is_v2}, request);
  const KeyRange middle{codec::EncodeMemcomparable("rmmm"), codec::EncodeMemcomparable("xmmm")};
  for (const auto api : {codec::ApiVersion::kV1, codec::ApiVersion::kV2}) {
    CheckRegistration(request, {}, api);
    CheckRegistration(request, middle, api);
  }
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(rutile::fuzz::AsStringView(data, size));
  return 0;
}
