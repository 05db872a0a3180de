// Fuzzes the parsers of what users type into flags, URLs and configuration files. Every parser gets
// every input, and none may crash, throw or allocate without bound.

#include <string>

#include "api/br/storage/allowed_storage.h"
#include "api/pd_http/pd_requests.h"
#include "base/host_port.h"
#include "base/units.h"
#include "codec/api_version.h"
#include "console/api/keys.h"
#include "crypto/keyring.h"
#include "external_storage/cloud/http.h"
#include "external_storage/cloud/testing/fake_system.h"
#include "external_storage/s3/profiles.h"
#include "fuzz/input.h"
#include "node/bootstrap/cluster_spec.h"
#include "transfer/repository/repository.h"
#include "transport/http/message.h"

namespace rutile::fuzz {
namespace {

void CheckAwsProfiles(const std::string& text) {
  external::FakeSystem system;
  system.variables = {{"AWS_CONFIG_FILE", "aws"}, {"AWS_SHARED_CREDENTIALS_FILE", "aws"}};
  system.files["aws"] = text;
  const auto profiles = external::s3::Profiles::Load(system);
  if (profiles.ok()) profiles.value().EndpointOf(profiles.value().Find("default").value(), "s3");
}

void Check(const std::string& text) {
  static_cast<void>(ParseDuration(text));
  static_cast<void>(ParseHostPort(text));
  static_cast<void>(ParseSize(text));
  static_cast<void>(backup::ParseTimestampPrefix(text));
  static_cast<void>(br::AllowedStorage::Parse(text));
  static_cast<void>(codec::ParseApiVersion(text));
  static_cast<void>(crypto::ParseMasterKeys(text));
  static_cast<void>(external::Url::Parse(text));
  static_cast<void>(node::ClusterSpec::Parse(text, "token"));
  static_cast<void>(rpc::ParseTtlMillis(text));
  static_cast<void>(rpc::UnescapePath(text));
  static_cast<void>(rpc::UnescapeQuery(text));
  static_cast<void>(rpc::console::ParseKeyText(text));
  CheckAwsProfiles(text);
}

}  // namespace
}  // namespace rutile::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  rutile::fuzz::Check(std::string(rutile::fuzz::AsStringView(data, size)));
  return 0;
}
