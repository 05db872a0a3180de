#include "api/br/storage_policy.h"

#include <cstddef>
#include <utility>
#include <vector>

#include "api/br/allowed_storage.h"
#include "base/printable.h"
#include "external_storage/local/confined_directory.h"
#include "external_storage/paths.h"
#include "external_storage/s3/client.h"
#include "external_storage/s3/config.h"
#include "external_storage/s3/credential_chain.h"
#include "external_storage/s3/storage.h"

namespace rutile::br {
namespace {

namespace s3 = external::s3;
using OpenedStorage = Result<std::unique_ptr<external::Storage>>;

// A file is read into memory whole. TiKV's backups have files of about one region.
constexpr std::size_t kMaxExternalFileBytes = std::size_t{1} << 30;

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

Status NotListed(const std::string& location) {
  return Status(Code::kFailedPrecondition,
                "the setting external-storage of this node does not allow " + location +
                    "; add it to --external-storage on every node, and restart them");
}

Status UnsupportedBackend(const std::string& name, const std::string& alternative) {
  return Status(Code::kUnimplemented, name + " is not supported; use " + alternative +
                                          ", and list it in the setting external-storage");
}

// The options are the defaults, so this never asks a metadata service.
Result<s3::Credentials> LoadNodeCredentials(const s3::System& system) {
  Result<s3::Credentials> credentials = s3::LoadCredentials({}, system);
  if (credentials.status().code() != Code::kInvalidArgument) return credentials;
  return Status(Code::kFailedPrecondition,
                "the request has no S3 keys, and the node has no usable ones in AWS_ACCESS_KEY_ID "
                "and AWS_SECRET_ACCESS_KEY or in its AWS profile; give the keys to BR with "
                "--send-credentials-to-tikv=true, or to every node (roles of instances and "
                "containers are not supported)");
}

// Checks the fields of a request that do not say where the files are.
Status CheckS3Options(const ::backup::S3& request) {
  if (!request.role_arn().empty() || !request.profile().empty()) {
    return Status(Code::kUnimplemented,
                  "the S3 options role-arn and profile are not supported in a request; give BR an "
                  "access key, or configure the role in the default AWS profile of every node");
  }
  if (request.access_key().empty() != request.secret_access_key().empty()) {
    return Status(Code::kInvalidArgument, "give the S3 access key and secret access key together");
  }
  // These become HTTP headers.
  constexpr std::size_t kMaxOptionBytes = 16384;
  for (const std::string* value :
       {&request.access_key(), &request.secret_access_key(), &request.session_token(),
        &request.storage_class(), &request.sse(), &request.sse_kms_key_id(), &request.acl()}) {
    if (CheckPrintable("", *value, kMaxOptionBytes).ok()) continue;
    return Status(Code::kInvalidArgument,
                  "S3 credentials and options must have up to 16 KiB, without control characters");
  }
  return {};
}

s3::Fields UploadHeaders(const ::backup::S3& request) {
  s3::Fields headers = {{"x-amz-acl", request.acl()},
                        {"x-amz-server-side-encryption", request.sse()},
                        {"x-amz-server-side-encryption-aws-kms-key-id", request.sse_kms_key_id()},
                        {"x-amz-storage-class", request.storage_class()}};
  std::erase_if(headers, [](const auto& header) { return header.second.empty(); });
  return headers;
}

}  // namespace

struct StoragePolicy::Rules {
  OpenedStorage Open(const ::backup::StorageBackend& backend) const;
  OpenedStorage OpenLocal(const std::string& requested) const;
  OpenedStorage OpenS3(const ::backup::S3& request) const;
  std::shared_ptr<s3::CredentialCache> CredentialsFor(const ::backup::S3& request) const;

  AllowedStorage allowed;
  const s3::System& system;
  // The node's AWS configuration. It is loaded only if the setting lists S3.
  Result<s3::Config> aws;
  // All requests without keys share these, because loading them may run a command or call STS.
  std::shared_ptr<s3::CredentialCache> node_credentials;
  const std::atomic<bool>* is_wanted = nullptr;
};

OpenedStorage StoragePolicy::Rules::Open(const ::backup::StorageBackend& backend) const {
  using Backend = ::backup::StorageBackend;
  const std::string mounted = "S3 or a directory that is mounted on every node";
  switch (backend.backend_case()) {
    case Backend::kNoop:
      return std::unique_ptr<external::Storage>(std::make_unique<DiscardingStorage>());
    case Backend::kLocal: return OpenLocal(backend.local().path());
    case Backend::kS3: return OpenS3(backend.s3());
    case Backend::kGcs:
      return UnsupportedBackend("Google Cloud Storage (gcs://)",
                                "its S3-compatible endpoint with HMAC keys, or a directory");
    case Backend::kAzureBlobStorage: return UnsupportedBackend("Azure Blob Storage", mounted);
    case Backend::kHdfs: return UnsupportedBackend("HDFS", mounted);
    case Backend::kCloudDynamic:
    case Backend::BACKEND_NOT_SET: break;
  }
  return UnsupportedBackend("a missing or unknown kind of storage", mounted);
}

OpenedStorage StoragePolicy::Rules::OpenLocal(const std::string& requested) const {
  RUTILE_ASSIGN_OR_RETURN(const std::string path, NormalizeDirectory(requested));
  const std::string* const root = allowed.FindDirectory(path);
  if (root == nullptr) return NotListed(Printable(requested));
  return external::NewConfinedDirectory(
      *root, std::string(external::PathBelow(*root, path).value_or("")), kMaxExternalFileBytes);
}

OpenedStorage StoragePolicy::Rules::OpenS3(const ::backup::S3& request) const {
  if (request.bucket().empty()) return Status(Code::kInvalidArgument, "no S3 bucket is given");
  RUTILE_ASSIGN_OR_RETURN(
      const S3Location location,
      S3Location::Normalize(request.endpoint(), request.bucket(), request.prefix()));
  const S3Location* const entry = allowed.FindS3(location);
  if (entry == nullptr) return NotListed(location.ToString());
  RUTILE_RETURN_IF_ERROR(CheckS3Options(request));
  RUTILE_RETURN_IF_ERROR(aws.status());
  RUTILE_ASSIGN_OR_RETURN(const s3::Config config,
                          aws.value().ForRequest(location.endpoint, request.region()));
  RUTILE_ASSIGN_OR_RETURN(s3::Url url,
                          config.BucketUrl(location.bucket, request.force_path_style()));
  // In the virtual-hosted style, the caller could otherwise pick any subdomain of the endpoint.
  if (entry->bucket.empty() && !url.ToString().starts_with(location.endpoint + "/")) {
    return Status(
        Code::kFailedPrecondition,
        "the virtual-hosted style needs the bucket in the setting external-storage; list " +
            location.endpoint + "/" + location.bucket + ", or use force-path-style=true");
  }
  s3::Client::Settings settings{.region = config.Region(),
                                .ca_file = config.CaFile(),
                                .advice = kBrAdviceTerms,
                                .is_wanted = is_wanted};
  RUTILE_ASSIGN_OR_RETURN(settings.max_attempts, config.MaxAttempts());
  return s3::NewBucketStorage(
      {.location = location.ToString(),
       .bucket = std::move(url),
       .prefix = location.prefix.empty() ? "" : location.prefix + "/",
       .put_headers = UploadHeaders(request),
       .max_get_bytes = kMaxExternalFileBytes},
      std::make_unique<s3::Client>(system, std::move(settings), CredentialsFor(request)));
}

std::shared_ptr<s3::CredentialCache> StoragePolicy::Rules::CredentialsFor(
    const ::backup::S3& request) const {
  if (request.access_key().empty()) return node_credentials;
  const s3::Credentials given{.access_key = request.access_key(),
                              .secret_key = request.secret_access_key(),
                              .session_token = request.session_token(),
                              .source = "the request"};
  return std::make_shared<s3::CredentialCache>(system,
                                               [given] { return Result<s3::Credentials>(given); });
}

Result<StoragePolicy> StoragePolicy::Parse(std::string_view setting) {
  return Parse(setting, s3::RealSystem());
}

Result<StoragePolicy> StoragePolicy::Parse(std::string_view setting, const s3::System& system) {
  RUTILE_ASSIGN_OR_RETURN(AllowedStorage allowed, AllowedStorage::Parse(setting));
  Result<s3::Config> aws =
      allowed.s3.empty() ? Result<s3::Config>(NotListed("S3")) : s3::Config::Load({}, system);
  StoragePolicy policy;
  policy.rules_ = std::make_shared<const Rules>(
      Rules{.allowed = std::move(allowed),
            .system = system,
            .aws = std::move(aws),
            .node_credentials = std::make_shared<s3::CredentialCache>(
                system, [&system] { return LoadNodeCredentials(system); })});
  return policy;
}

StoragePolicy StoragePolicy::CancelingUnless(const std::atomic<bool>& is_wanted) const {
  if (rules_ == nullptr) return *this;
  const auto rules = std::make_shared<Rules>(*rules_);
  rules->is_wanted = &is_wanted;
  StoragePolicy policy;
  policy.rules_ = rules;
  return policy;
}

Status StoragePolicy::CheckOnNode(const std::string& data_directory) const {
  if (rules_ == nullptr) return {};
  RUTILE_RETURN_IF_ERROR(rules_->allowed.CheckOutsideOf(data_directory));
  if (rules_->allowed.s3.empty()) return {};
  const Result<s3::Config>& aws = rules_->aws;
  return (aws.ok() ? aws.value().MaxAttempts().status() : aws.status())
      .WithContext("the node's AWS configuration");
}

OpenedStorage StoragePolicy::Open(const ::backup::StorageBackend& backend) const {
  if (rules_ == nullptr) return Parse("").value().Open(backend);
  OpenedStorage storage = rules_->Open(backend);
  if (storage.ok()) return storage;
  // BR classifies errors by their text. This word makes it stop at once and show the message.
  const Status refusal = storage.status();
  return Status(refusal.code(), std::string(refusal.message()) + " (PermissionDenied)");
}

}  // namespace rutile::br
