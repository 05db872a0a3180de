#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/status.h"
#include "external_storage/s3/credentials.h"
#include "external_storage/s3/errors.h"
#include "external_storage/s3/http.h"
#include "external_storage/s3/system.h"

namespace rutile::external::s3 {

// Sends requests to S3: it signs them, retries them with exponential backoff, and replaces
// credentials that the server rejects. Blocking and thread-safe.
class Client {
 public:
  struct Settings {
    std::string region = {};
    std::string ca_file = {};
    int max_attempts = 1;
    AdviceTerms advice = {};
    // If it is not null, calls give up once this is false. It outlives the client.
    const std::atomic<bool>* is_wanted = nullptr;
  };
  // Returns whether a response with status 2xx is what S3 sends for the request. Proxies and other
  // web servers also respond with 200.
  using Validator = std::function<bool(const HttpResponse&)>;

  // `system` must outlive the client.
  Client(const System& system, Settings settings, std::shared_ptr<CredentialCache> credentials)
      : system_(system), settings_(std::move(settings)), credentials_(std::move(credentials)) {}

  // Returns kInvalidArgument if no source of credentials is configured. A source that is merely
  // failing is left to Call(), which retries it.
  Status CheckCredentialSource();

  // Returns a valid response with status 2xx, or an error as ToStatus() describes. The request must
  // be safe to repeat.
  Result<HttpResponse> Call(const HttpRequest& request, const Validator& is_valid);

 private:
  struct Attempt {
    Result<HttpResponse> outcome;
    Duration retry_after = {};  // How long the server asked the client to wait.
    bool has_new_credentials = false;
  };
  Attempt TryOnce(HttpRequest request, const Validator& is_valid);

  const System& system_;
  const Settings settings_;
  const std::shared_ptr<CredentialCache> credentials_;
};

}  // namespace rutile::external::s3
