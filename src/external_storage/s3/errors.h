#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/s3/credentials.h"
#include "external_storage/s3/http.h"

namespace rutile::external::s3 {

// Returns "HTTP 403: AccessDenied: Access Denied" or as much of that as the response has.
std::string DescribeResponse(const HttpResponse& response);

// Returns whether the same request to S3 or STS may succeed if it is simply repeated.
bool IsRetryable(const HttpResponse& response);

// Returns whether the request may succeed with newer credentials.
bool RejectsCredentials(const HttpResponse& response);

// The parts of the advice that depend on the program that the operator runs. The defaults suit
// `rutile backup`.
struct AdviceTerms {
  std::string_view region_flag = "--s3-region";
  std::string_view endpoint_flag = "--s3-endpoint";
  std::string_view renewal =
      "A running command picks up new credentials from a profile or --s3-role, but not from the "
      "environment";
};

// Converts an error response of S3 to a status with advice for the operator:
//   kUnavailable         IsRetryable().
//   kNotFound            The bucket exists, but the object does not.
//   kResourceExhausted   The storage or a quota is full.
//   kFailedPrecondition  Anything else.
Status ToStatus(const HttpRequest& request, const HttpResponse& response,
                const Credentials& credentials, const AdviceTerms& terms);

}  // namespace rutile::external::s3
