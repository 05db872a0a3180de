#include "external_storage/s3/errors.h"

#include <fmt/core.h>

#include <algorithm>
#include <initializer_list>
#include <string_view>

#include "base/printable.h"
#include "external_storage/cloud/xml.h"

namespace rutile::external::s3 {
namespace {

ErrorDocument ErrorIn(const HttpResponse& response) {
  return ParseErrorDocument(response.body).value_or(ErrorDocument());
}

bool IsAnyOf(std::string_view code, std::initializer_list<std::string_view> codes) {
  return std::ranges::find(codes, code) != codes.end();
}

bool IsExpiredCode(std::string_view code) {
  return IsAnyOf(code, {"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"});
}

bool IsBadKeyCode(std::string_view code) {
  return IsAnyOf(code, {"InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken"});
}

// Amazon's S3 is never full. These are the responses of MinIO and Ceph.
bool IsStorageFull(const HttpResponse& response) {
  return response.status == 507 ||
         IsAnyOf(ErrorIn(response).code,
                 {"QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded"});
}

std::string AdviceFor(const HttpRequest& request, const HttpResponse& response,
                      const Credentials& credentials, const AdviceTerms& terms) {
  const ErrorDocument error = ErrorIn(response);
  const std::string keys = "the credentials from " + credentials.source;
  if (error.code == "NoSuchBucket") return "check the bucket's name, or create the bucket first";
  if (IsExpiredCode(error.code)) {
    return fmt::format("{} have expired; renew them. {}", keys, terms.renewal);
  }
  if (IsBadKeyCode(error.code)) return "check " + keys;
  if (error.code == "RequestTimeTooSkewed") return "correct this machine's clock";
  if (error.code == "InvalidObjectState") {
    return "the object is in an archival storage class; restore it in S3 first";
  }
  if (error.code.starts_with("KMS.")) return "check the bucket's KMS key and the access to it";
  if (response.status / 100 == 3 ||
      IsAnyOf(error.code, {"AuthorizationHeaderMalformed", "IllegalLocationConstraintException"})) {
    const std::string region =
        error.region.empty() ? response.Header("x-amz-bucket-region") : error.region;
    if (region.empty())
      return fmt::format("check {} and {}", terms.region_flag, terms.endpoint_flag);
    return fmt::format("the bucket is in another region; pass {} {}", terms.region_flag,
                       Printable(region));
  }
  if (error.code.empty()) return "this is not a response of S3; check the endpoint and any proxy";
  if (response.status == 403) {
    const char* const action = request.method == "PUT"      ? "s3:PutObject"
                               : request.method == "DELETE" ? "s3:DeleteObject"
                               : request.url.query.empty()  ? "s3:GetObject and s3:ListBucket"
                                                            : "s3:ListBucket";
    return keys + " need " + action + " for this location";
  }
  return "check the bucket's settings and the server's log";
}

}  // namespace

bool IsRetryable(const HttpResponse& response) {
  if (IsStorageFull(response) || response.status == 501) return false;
  if (response.is_transient()) return true;
  return IsAnyOf(ErrorIn(response).code,
                 {// The request was interrupted or damaged in transit.
                  "RequestTimeout", "RequestTimeoutException", "IncompleteBody", "BadDigest",
                  "XAmzContentSHA256Mismatch",
                  // It collided with another request.
                  "OperationAborted", "ConditionalRequestConflict", "PriorRequestNotComplete",
                  // The server is throttling.
                  "SlowDown", "Throttling", "ThrottlingException", "ThrottledException",
                  "RequestThrottled", "RequestThrottledException", "RequestLimitExceeded",
                  "TooManyRequestsException", "BandwidthLimitExceeded", "KMS.ThrottlingException",
                  // The server or one behind it has failed.
                  "InternalError", "ServiceUnavailable", "IDPCommunicationError"});
}

bool RejectsCredentials(const HttpResponse& response) {
  const std::string code = ErrorIn(response).code;
  // A revoked session gets a plain AccessDenied.
  return IsExpiredCode(code) || IsBadKeyCode(code) || code == "AccessDenied";
}

Status ToStatus(const HttpRequest& request, const HttpResponse& response,
                const Credentials& credentials, const AdviceTerms& terms) {
  const std::string what = DescribeResponse(response);
  if (IsRetryable(response)) return Status(Code::kUnavailable, what);
  if (IsStorageFull(response)) {
    return Status(Code::kResourceExhausted, what + "; free space or raise the bucket's quota");
  }
  // A proxy's "not found" page says nothing about the object, and a listing is never missing.
  const bool names_object = request.method != "PUT" && request.url.query.empty();
  if (response.status == 404 && names_object &&
      (response.body.empty() || ErrorIn(response).code == "NoSuchKey")) {
    return Status(Code::kNotFound, what);
  }
  return Status(Code::kFailedPrecondition,
                what + "; " + AdviceFor(request, response, credentials, terms));
}

}  // namespace rutile::external::s3
