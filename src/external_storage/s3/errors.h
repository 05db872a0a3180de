#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/cloud/http.h"

namespace rutile::external::s3 {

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

// See Protocol::ErrorOf().
Status ToStatus(const HttpRequest& request, const HttpResponse& response,
                const Credentials& credentials, const AdviceTerms& terms);

}  // namespace rutile::external::s3
