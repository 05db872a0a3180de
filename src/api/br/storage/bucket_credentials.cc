#include "api/br/storage/bucket_credentials.h"

#include <utility>

#include "external_storage/azure/azure.h"
#include "external_storage/gcs/gcs.h"
#include "external_storage/s3/credential_chain.h"
#include "external_storage/s3/providers.h"

namespace rutile::br {
namespace {

constexpr std::size_t kMaxSharedCredentials = 64;

Result<external::Credentials> LoadS3Keys(const ::backup::S3& request, external::Role role,
                                         const external::System& system) {
  if (!request.access_key().empty()) {
    return external::Credentials{.access_key = request.access_key(),
                                 .secret_key = request.secret_access_key(),
                                 .session_token = request.session_token(),
                                 .source = "the request"};
  }
  auto credentials = external::s3::LoadCredentials({.role = role}, system);
  if (credentials.status().code() != Code::kInvalidArgument || role != external::Role::kNone) {
    return credentials;
  }
  return Status(Code::kFailedPrecondition,
                "the request has no S3 keys, and the node has no usable ones in AWS_ACCESS_KEY_ID "
                "and AWS_SECRET_ACCESS_KEY or in its AWS profile; give the keys to BR with "
                "--send-credentials-to-tikv=true, or start every node with keys or with "
                "--external-storage-role");
}

}  // namespace

Result<BucketCredentials::Shared> BucketCredentials::For(const ::backup::S3& request,
                                                         const external::s3::Config& config) {
  if (!request.profile().empty()) {
    return Status(Code::kUnimplemented,
                  "the S3 option profile is not supported in a request; give BR an access key, or "
                  "set AWS_PROFILE on every node");
  }
  if (request.access_key().empty() != request.secret_access_key().empty()) {
    return Status(Code::kInvalidArgument, "give the S3 access key and secret access key together");
  }
  return Share(request, [request, config, role = role_] {
    Result<external::Credentials> keys = LoadS3Keys(request, role, config.system());
    if (!keys.ok() || request.role_arn().empty()) return keys;
    const external::s3::Profile profile{
        .settings = {{"role_arn", request.role_arn()}, {"external_id", request.external_id()}}};
    return external::s3::AssumeRole(config, profile, keys.value());
  });
}

Result<BucketCredentials::Shared> BucketCredentials::For(const ::backup::GCS& request,
                                                         const std::string& endpoint) {
  namespace gcs = external::gcs;
  if (request.credentials_blob().empty()) {
    return Share(request,
                 [role = role_, &system = system_] { return gcs::LoadCredentials(role, system); });
  }
  RUTILE_ASSIGN_OR_RETURN(const auto account,
                          gcs::ServiceAccount::Parse(request.credentials_blob()));
  // Otherwise a caller could make the node post to any address.
  const std::string& url = account.token_url;
  if (url != gcs::kTokenUrl && url != "https://accounts.google.com/o/oauth2/token" &&
      url != endpoint + "/token") {
    return Status(
        Code::kFailedPrecondition,
        "the service account's token_uri must be Google's, or /token at the bucket's "
        "endpoint; give any other key file to the nodes in GOOGLE_APPLICATION_CREDENTIALS");
  }
  return Share(request, [account, &system = system_] { return account.FetchToken(system); });
}

Result<BucketCredentials::Shared> BucketCredentials::For(
    const ::backup::AzureBlobStorage& request) {
  namespace azure = external::azure;
  if (request.access_sig().empty() && request.shared_key().empty()) {
    return Share(request, [role = role_, &system = system_] {
      return azure::LoadCredentials(role, system);
    });
  }
  RUTILE_ASSIGN_OR_RETURN(
      const external::Credentials given,
      azure::StaticCredentials(request.access_sig(), request.shared_key(), "the request"));
  return Share(request, [given] { return Result(given); });
}

BucketCredentials::Shared BucketCredentials::Share(const google::protobuf::Message& request,
                                                   external::CredentialCache::Loader load) {
  const std::string key = std::string(request.GetTypeName()) + request.SerializeAsString();
  MutexLock lock(mutex_);
  if (by_request_.size() > kMaxSharedCredentials) by_request_.clear();
  Shared& shared = by_request_[key];
  if (!shared) shared = std::make_shared<external::CredentialCache>(system_, std::move(load));
  return shared;
}

}  // namespace rutile::br
