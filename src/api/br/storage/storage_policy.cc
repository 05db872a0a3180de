#include "api/br/storage/storage_policy.h"

#include <cstddef>
#include <filesystem>
#include <utility>
#include <vector>

#include "api/br/storage/allowed_storage.h"
#include "api/br/storage/bucket_credentials.h"
#include "base/mutex.h"
#include "base/printable.h"
#include "base/text.h"
#include "external_storage/azure/azure.h"
#include "external_storage/cloud/bucket.h"
#include "external_storage/gcs/gcs.h"
#include "external_storage/local/confined_directory.h"
#include "external_storage/open_bucket.h"
#include "external_storage/paths.h"
#include "external_storage/s3/protocol.h"

namespace rutile::br {
namespace {

namespace s3 = external::s3;
using OpenedStorage = Result<std::unique_ptr<external::Storage>>;

// A file is read into memory whole. TiKV's backups have files of about one region.
constexpr std::size_t kMaxExternalFileBytes = std::size_t{1} << 30;
constexpr std::size_t kMaxBackendBytes = std::size_t{256} << 10;

constexpr s3::AdviceTerms kBrAdviceTerms = {
    .region_flag = "--s3.region",
    .endpoint_flag = "--s3.endpoint",
    .renewal = "BR sends the credentials that it started with, so start it again"};

// BR's `noop://`, which measures a backup without its storage.
class DiscardingStorage final : public external::Storage {
 public:
  const std::string& location() const override { return location_; }
  Status Put(const std::string& name, std::string_view /*bytes*/) override {
    return external::CheckFileName(name);
  }
  Result<std::string> Get(const std::string& name) override {
    return Status(Code::kNotFound, Printable(name) + ": the location noop:// keeps no files");
  }
  Result<std::vector<std::string>> List(const std::string& /*directory*/) override {
    return std::vector<std::string>();
  }
  Status Remove(const std::string& /*name*/) override { return {}; }

 private:
  const std::string location_ = "noop://";
};

Status NotListed(const std::string& location, const std::string& setting) {
  return Status(Code::kFailedPrecondition,
                "the setting external-storage of this node does not allow " + location +
                    "; put the line `external-storage = \"" +
                    (setting.empty() ? "" : setting + ",") + location +
                    "\"` into every node's configuration file, which needs no restart, or restart "
                    "them with that as --external-storage");
}

Status UnsupportedBackend(const std::string& name) {
  return Status(Code::kUnimplemented,
                name +
                    " is not supported; use S3, GCS, Azure or a directory that is mounted on "
                    "every node, and list it in the setting external-storage");
}

// Checks the fields of a request that become HTTP headers.
Status CheckHeaderValues(std::initializer_list<std::string_view> values) {
  constexpr std::size_t kMaxOptionBytes = 16384;
  for (const std::string_view value : values) {
    if (CheckPrintable("", value, kMaxOptionBytes).ok()) continue;
    return Status(Code::kInvalidArgument,
                  "credentials and options must have up to 16 KiB, without control characters");
  }
  return {};
}

external::Fields UploadHeaders(const ::backup::S3& request) {
  return external::WithoutEmptyValues(
      {{"x-amz-acl", request.acl()},
       {"x-amz-server-side-encryption", request.sse()},
       {"x-amz-server-side-encryption-aws-kms-key-id", request.sse_kms_key_id()},
       {"x-amz-storage-class", request.storage_class()}});
}

// Returns the request with which BR would name the same bucket.
Result<::backup::StorageBackend> BackendOfLocation(std::string_view location,
                                                   const external::Options& options) {
  if (location.find_first_of("?@") != std::string_view::npos) {
    return Status(Code::kInvalidArgument,
                  "the location cannot have options or credentials; the nodes use their own");
  }
  const std::string_view scheme = location.substr(0, location.find("://"));
  std::string_view prefix = location.substr(scheme.size() + 3);
  const std::string bucket(TakeField(&prefix, '/'));
  const auto fill = [&](auto* request) {
    request->set_endpoint(options.endpoint);
    request->set_bucket(bucket);
    request->set_prefix(std::string(prefix));
  };
  ::backup::StorageBackend backend;
  if (scheme == "s3") {
    fill(backend.mutable_s3());
    backend.mutable_s3()->set_region(options.region);
    backend.mutable_s3()->set_force_path_style(!options.endpoint.empty());
  }
  if (scheme == "gcs" || scheme == "gs") fill(backend.mutable_gcs());
  if (scheme == "azure" || scheme == "azblob") fill(backend.mutable_azure_blob_storage());
  return backend;
}

}  // namespace

struct StoragePolicy::Rules {
  OpenedStorage Open(const ::backup::StorageBackend& backend) const;
  OpenedStorage OpenLocal(const std::string& requested) const;
  // Checks a directory that is opened by its path, which unlike a confined one keeps files private.
  Status CheckPrivateDirectory(const std::string& requested) const;
  OpenedStorage OpenS3(const ::backup::S3& request) const;
  OpenedStorage OpenGcs(const ::backup::GCS& request) const;
  OpenedStorage OpenAzure(const ::backup::AzureBlobStorage& request) const;
  // Returns `location` if it names a bucket and is allowed.
  Result<BucketLocation> Check(Result<BucketLocation> location) const;
  OpenedStorage NewBucket(const BucketLocation& location, const std::string& prefix,
                          external::Client::Settings settings) const;

  AllowedStorage allowed;
  const external::System& system;
  // The node's AWS configuration. It is loaded only if the setting lists S3.
  Result<s3::Config> aws;
  std::shared_ptr<BucketCredentials> credentials;
  std::string setting;
  external::Role role = external::Role::kNone;
  external::Patience patience = {};
};

struct StoragePolicy::Source {
  Mutex mutex;
  std::shared_ptr<const Rules> rules GUARDED_BY(mutex);
};

OpenedStorage StoragePolicy::Rules::Open(const ::backup::StorageBackend& backend) const {
  using Backend = ::backup::StorageBackend;
  if (backend.ByteSizeLong() > kMaxBackendBytes) {
    return Status(Code::kInvalidArgument, "a storage with its credentials must have up to 256 KiB");
  }
  switch (backend.backend_case()) {
    case Backend::kNoop:
      return std::unique_ptr<external::Storage>(std::make_unique<DiscardingStorage>());
    case Backend::kLocal: return OpenLocal(backend.local().path());
    case Backend::kS3: return OpenS3(backend.s3());
    case Backend::kGcs: return OpenGcs(backend.gcs());
    case Backend::kAzureBlobStorage: return OpenAzure(backend.azure_blob_storage());
    case Backend::kHdfs: return UnsupportedBackend("HDFS");
    case Backend::kCloudDynamic:
    case Backend::BACKEND_NOT_SET: break;
  }
  return UnsupportedBackend("a missing or unknown kind of storage");
}

OpenedStorage StoragePolicy::Rules::OpenLocal(const std::string& requested) const {
  RUTILE_ASSIGN_OR_RETURN(const std::string path, NormalizeDirectory(requested));
  const std::string* const root = allowed.FindDirectory(path);
  if (root == nullptr) return NotListed(Printable(requested), setting);
  return external::NewConfinedDirectory(
      *root, std::string(external::PathBelow(*root, path).value_or("")), kMaxExternalFileBytes);
}

Status StoragePolicy::Rules::CheckPrivateDirectory(const std::string& requested) const {
  RUTILE_ASSIGN_OR_RETURN(const std::string path, NormalizeDirectory(requested));
  const std::string* const root = allowed.FindDirectory(path);
  if (root == nullptr) return NotListed(Printable(requested), setting);
  const auto resolve = [](const std::string& directory) {
    std::error_code error;
    std::string resolved = std::filesystem::weakly_canonical(directory + "/", error);
    while (resolved.ends_with('/')) resolved.pop_back();
    return error ? directory : resolved;
  };
  if (external::PathBelow(resolve(*root), resolve(path))) return {};
  return {Code::kFailedPrecondition, Printable(requested) + " leads out of " + Printable(*root) +
                                         " through a symbolic link; give the real directory"};
}

OpenedStorage StoragePolicy::Rules::OpenS3(const ::backup::S3& request) const {
  RUTILE_ASSIGN_OR_RETURN(const BucketLocation location,
                          Check(BucketLocation::Normalize("s3", request.endpoint(),
                                                          request.bucket(), request.prefix())));
  RUTILE_RETURN_IF_ERROR(
      CheckHeaderValues({request.access_key(), request.secret_access_key(), request.session_token(),
                         request.role_arn(), request.storage_class(), request.sse(),
                         request.sse_kms_key_id(), request.acl()}));
  RUTILE_RETURN_IF_ERROR(aws.status());
  RUTILE_ASSIGN_OR_RETURN(const s3::Config config,
                          aws.value().ForRequest(location.endpoint, request.region()));
  RUTILE_ASSIGN_OR_RETURN(external::Url url,
                          config.BucketUrl(location.bucket, request.force_path_style()));
  // In the virtual-hosted style, the caller could otherwise pick any subdomain of the endpoint.
  if (allowed.FindBucket(location)->bucket.empty() &&
      !url.ToString().starts_with(location.endpoint + "/")) {
    return Status(
        Code::kFailedPrecondition,
        "the virtual-hosted style needs the bucket in the setting external-storage; list " +
            location.endpoint + "/" + location.bucket + ", or use force-path-style=true");
  }
  RUTILE_ASSIGN_OR_RETURN(auto settings,
                          s3::ClientSettings(config, {.url = std::move(url),
                                                      .put_headers = UploadHeaders(request),
                                                      .advice = kBrAdviceTerms}));
  // The request's region must not choose the host of STS unless it is one of Amazon's.
  RUTILE_ASSIGN_OR_RETURN(
      settings.credentials,
      credentials->For(request, location.endpoint.empty() ? config : aws.value()));
  return NewBucket(location, location.prefix, std::move(settings));
}

OpenedStorage StoragePolicy::Rules::OpenGcs(const ::backup::GCS& request) const {
  RUTILE_ASSIGN_OR_RETURN(
      const BucketLocation location,
      Check(BucketLocation::Normalize("gcs", external::gcs::WithoutApiPath(request.endpoint()),
                                      request.bucket(), request.prefix())));
  external::Client::Settings settings;
  RUTILE_ASSIGN_OR_RETURN(settings.protocol,
                          external::gcs::NewProtocol({.endpoint = location.endpoint,
                                                      .name = location.bucket,
                                                      .storage_class = request.storage_class(),
                                                      .predefined_acl = request.predefined_acl()}));
  RUTILE_ASSIGN_OR_RETURN(settings.credentials, credentials->For(request, location.endpoint));
  return NewBucket(location, location.prefix, std::move(settings));
}

OpenedStorage StoragePolicy::Rules::OpenAzure(const ::backup::AzureBlobStorage& request) const {
  const ::backup::AzureCustomerKey& key = request.encryption_key();
  RUTILE_RETURN_IF_ERROR(CheckHeaderValues({request.storage_class(), request.encryption_scope(),
                                            key.encryption_key(), key.encryption_key_sha256()}));
  external::azure::Container container{.endpoint = request.endpoint(),
                                       .account = request.account_name(),
                                       .name = request.bucket(),
                                       .access_tier = request.storage_class(),
                                       .encryption_scope = request.encryption_scope(),
                                       .encryption_key = key.encryption_key(),
                                       .encryption_key_sha256 = key.encryption_key_sha256()};
  RUTILE_ASSIGN_OR_RETURN(container, external::azure::WithDefaults(container, system));
  std::string_view host = container.endpoint;
  if (host.ends_with('/')) host.remove_suffix(1);
  const bool has_account_path = host.ends_with("/" + container.account);
  if (has_account_path) host.remove_suffix(container.account.size());
  RUTILE_ASSIGN_OR_RETURN(
      const BucketLocation blobs,
      BucketLocation::Normalize("azure", host, container.name, request.prefix()));
  // The setting lists URLs, in which an emulator has the account before the container.
  RUTILE_ASSIGN_OR_RETURN(const BucketLocation location,
                          Check(has_account_path && !blobs.bucket.empty()
                                    ? BucketLocation::Normalize("azure", host, container.account,
                                                                blobs.bucket + "/" + blobs.prefix)
                                    : blobs));
  external::Client::Settings settings;
  RUTILE_ASSIGN_OR_RETURN(settings.protocol, external::azure::NewProtocol(container));
  RUTILE_ASSIGN_OR_RETURN(settings.credentials, credentials->For(request));
  return NewBucket(location, blobs.prefix, std::move(settings));
}

Result<BucketLocation> StoragePolicy::Rules::Check(Result<BucketLocation> location) const {
  if (!location.ok()) return location;
  if (location.value().bucket.empty()) return Status(Code::kInvalidArgument, "no bucket is given");
  if (allowed.FindBucket(location.value()) == nullptr)
    return NotListed(location.value().ToString(), setting);
  return location;
}

OpenedStorage StoragePolicy::Rules::NewBucket(const BucketLocation& location,
                                              const std::string& prefix,
                                              external::Client::Settings settings) const {
  settings.patience = patience;
  return external::NewBucketStorage({.location = location.ToString(),
                                     .prefix = prefix.empty() ? "" : prefix + "/",
                                     .max_get_bytes = kMaxExternalFileBytes},
                                    std::move(settings), system);
}

Result<StoragePolicy> StoragePolicy::Parse(std::string_view setting, const std::string& role) {
  return Parse(setting, external::RealSystem(), role);
}

Result<StoragePolicy> StoragePolicy::Parse(std::string_view setting, const external::System& system,
                                           const std::string& role) {
  const auto& roles = external::RolesByName();
  if (!role.empty() && !roles.contains(role)) {
    return Status(Code::kInvalidArgument,
                  "--external-storage-role must be web-identity, container or instance");
  }
  RUTILE_ASSIGN_OR_RETURN(AllowedStorage allowed, AllowedStorage::Parse(setting));
  Result<s3::Config> aws = !allowed.HasS3()
                               ? Result<s3::Config>(NotListed("S3", std::string(setting)))
                               : s3::Config::Load({}, system);
  const external::Role kind = role.empty() ? external::Role::kNone : roles.at(role);
  StoragePolicy policy;
  policy.source_ = std::make_shared<Source>();
  MutexLock lock(policy.source_->mutex);
  policy.source_->rules = std::make_shared<const Rules>(
      Rules{.allowed = std::move(allowed),
            .system = system,
            .aws = std::move(aws),
            .credentials = std::make_shared<BucketCredentials>(kind, system),
            .setting = std::string(setting),
            .role = kind});
  return policy;
}

StoragePolicy StoragePolicy::CancelingUnless(const std::atomic<bool>& is_wanted) const {
  StoragePolicy policy = *this;
  policy.patience_.is_wanted = &is_wanted;
  return policy;
}

StoragePolicy StoragePolicy::Impatient() const {
  StoragePolicy policy = *this;
  policy.patience_.keeps_waiting = nullptr;
  return policy;
}

StoragePolicy::Rules StoragePolicy::CurrentRules() const {
  const std::shared_ptr<Source> source = source_ != nullptr ? source_ : Parse("").value().source_;
  MutexLock lock(source->mutex);
  Rules rules = *source->rules;
  rules.patience = patience_;
  return rules;
}

void StoragePolicy::Replace(const StoragePolicy& next) const {
  auto rules = std::make_shared<const Rules>(next.CurrentRules());
  MutexLock lock(source_->mutex);
  source_->rules = std::move(rules);
}

Status StoragePolicy::CheckOnNode(const std::string& data_directory) const {
  const Rules rules = CurrentRules();
  RUTILE_RETURN_IF_ERROR(rules.allowed.CheckOutsideOf(data_directory));
  if (!rules.allowed.HasS3()) return {};
  return (rules.aws.ok() ? rules.aws.value().MaxAttempts().status() : rules.aws.status())
      .WithContext("the node's AWS configuration");
}

Status StoragePolicy::CheckLocation(const std::string& location,
                                    const external::Options& options) const {
  const Rules rules = CurrentRules();
  if (location.find("://") == std::string::npos) return rules.CheckPrivateDirectory(location);
  RUTILE_ASSIGN_OR_RETURN(const auto backend, BackendOfLocation(location, options));
  return rules.Open(backend).status();
}

OpenedStorage StoragePolicy::OpenLocation(const std::string& location,
                                          external::Options options) const {
  RUTILE_RETURN_IF_ERROR(CheckLocation(location, options));
  if (location.starts_with('/')) return external::NewLocalStorage(location);
  const Rules rules = CurrentRules();
  options.role = rules.role;
  options.patience = patience_;
  return external::OpenBucket(location, options, rules.system);
}

OpenedStorage StoragePolicy::Open(const ::backup::StorageBackend& backend) const {
  OpenedStorage storage = CurrentRules().Open(backend);
  if (storage.ok()) return storage;
  // BR classifies errors by their text. This word makes it stop at once and show the message.
  const Status refusal = storage.status();
  return Status(refusal.code(), Reason::kStorageForbidden,
                std::string(refusal.message()) + " (PermissionDenied)");
}

}  // namespace rutile::br
