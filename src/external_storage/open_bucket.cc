#include "external_storage/open_bucket.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "external_storage/azure/azure.h"
#include "external_storage/cloud/bucket.h"
#include "external_storage/gcs/gcs.h"
#include "external_storage/s3/credential_chain.h"
#include "external_storage/s3/protocol.h"

namespace rutile::external {
namespace {

Result<Client::Settings> SettingsFor(std::string_view scheme, const std::string& bucket,
                                     const Options& options, const System& system) {
  Client::Settings settings;
  CredentialCache::Loader load;
  const Role role = options.role;
  const bool has_s3_options =
      !options.region.empty() || !options.profile.empty() || role == Role::kContainer;
  if (scheme == "s3") {
    RUTILE_ASSIGN_OR_RETURN(const s3::Config config, s3::Config::Load(options, system));
    RUTILE_ASSIGN_OR_RETURN(Url url, config.BucketUrl(bucket));
    RUTILE_ASSIGN_OR_RETURN(settings, s3::ClientSettings(config, {.url = std::move(url)}));
    load = [options, &system] { return s3::LoadCredentials(options, system); };
  } else if (has_s3_options) {
    return Status(Code::kInvalidArgument, "only S3 has regions, profiles and the role container");
  } else if (scheme == "gcs" || scheme == "gs") {
    RUTILE_ASSIGN_OR_RETURN(settings.protocol,
                            gcs::NewProtocol({.endpoint = options.endpoint, .name = bucket}));
    load = [role, &system] { return gcs::LoadCredentials(role, system); };
  } else if (scheme == "azure" || scheme == "azblob") {
    RUTILE_ASSIGN_OR_RETURN(
        azure::Container container,
        azure::WithDefaults({.endpoint = options.endpoint, .name = bucket}, system));
    RUTILE_ASSIGN_OR_RETURN(settings.protocol, azure::NewProtocol(std::move(container)));
    load = [role, &system] { return azure::LoadCredentials(role, system); };
  } else {
    return Status(Code::kInvalidArgument,
                  "expected a directory or s3://BUCKET/PREFIX, gcs://BUCKET/PREFIX or "
                  "azure://CONTAINER/PREFIX");
  }
  settings.credentials = std::make_shared<CredentialCache>(system, std::move(load));
  settings.patience = options.patience;
  // A source that is merely failing is left to the client, which retries it.
  Status loaded = settings.credentials->Get().status();
  if (loaded.code() == Code::kInvalidArgument) return loaded;
  return settings;
}

}  // namespace

Result<std::unique_ptr<Storage>> OpenBucket(const std::string& location, const Options& options,
                                            const System& system) {
  const std::string scheme = location.substr(0, location.find("://"));
  std::string path = location.substr(std::min(location.size(), scheme.size() + 3));
  if (!path.ends_with('/')) path += '/';
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("-_./").find(c) != std::string_view::npos;
  };
  const bool has_odd_part = path.starts_with('/') || path.find("//") != std::string::npos ||
                            path.find("./") != std::string::npos;
  if (has_odd_part || !std::ranges::all_of(path, is_plain)) {
    // BR's users are used to putting credentials into the location.
    const bool is_safe = location.find_first_of("?@") == std::string::npos;
    return Status(Code::kInvalidArgument,
                  (is_safe ? location : "the location cannot have options or credentials") +
                      ": write " + scheme +
                      "://BUCKET/PREFIX, with letters, digits, '-', '_', '.' and '/'");
  }
  const std::size_t slash = path.find('/');
  Result<Client::Settings> settings = SettingsFor(scheme, path.substr(0, slash), options, system);
  RUTILE_RETURN_IF_ERROR(settings.status().WithContext(location));
  return NewBucketStorage({.location = location, .prefix = path.substr(slash + 1)},
                          std::move(settings).value(), system);
}

}  // namespace rutile::external
