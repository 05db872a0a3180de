#include "tests/chaos/target.h"

#include <cstdlib>
#include <fstream>
#include <future>
#include <utility>

#include "codec/api_version.h"
#include "codec/memcomparable.h"
#include "proto/pdpb.pb.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/tls.h"

namespace rutile {
namespace {

std::string FromEnvironment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

Target::Target() {
  const transport::TlsFiles tls = {.ca = FromEnvironment("RUTILE_TLS_CA"),
                                   .cert = FromEnvironment("RUTILE_TLS_CERT"),
                                   .key = FromEnvironment("RUTILE_TLS_KEY")};
  if (!tls.empty())
    options_.tls = transport::TlsContext::Load(tls, transport::TlsContext::Side::kClient).value();
  std::ifstream(FromEnvironment("RUTILE_TOKEN_FILE")) >> options_.token;
  if (FromEnvironment("RUTILE_API_VERSION") == "v2") {
    first_key_ = codec::KeyspacePrefix(codec::KeyMode::kRaw, 0);
    end_key_ = codec::KeyspacePrefix(codec::KeyMode::kRaw, 1);
  }
}

std::unique_ptr<transport::Channel> Target::Connect(const std::string& node) const {
  return transport::NewH2Channel(node, transport::SharedClientLoop(), options_);
}

void Target::SetApiVersion(kvrpcpb::Context* context) const {
  if (has_keyspaces()) context->set_api_version(kvrpcpb::V2);
}

std::optional<metapb::Region> Target::FindRegion(transport::Channel& channel,
                                                 const std::string& key) const {
  pdpb::GetRegionRequest request;
  request.set_region_key(has_keyspaces() ? codec::EncodeMemcomparable(key) : key);
  pdpb::GetRegionResponse response;
  const auto ended = std::make_shared<std::promise<Status>>();
  channel.CallMessage("/pdpb.PD/GetRegion", request, &response, Seconds(2),
                      [ended](Status status) { ended->set_value(std::move(status)); });
  if (!ended->get_future().get().ok() || !response.has_region()) return std::nullopt;
  return response.region();
}

std::string Target::EndOf(const metapb::Region& region) const {
  if (!has_keyspaces() || region.end_key().empty()) return region.end_key();
  return codec::MemcomparableLowerBound(region.end_key());
}

}  // namespace rutile
