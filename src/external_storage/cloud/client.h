#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/cloud/http.h"
#include "external_storage/cloud/options.h"
#include "external_storage/cloud/protocol.h"
#include "external_storage/cloud/system.h"

namespace rutile::external {

// Sends requests to a bucket: it signs them, retries them with exponential backoff, and replaces
// credentials that the server rejects. Blocking and thread-safe.
class Client {
 public:
  struct Settings {
    std::shared_ptr<const Protocol> protocol = {};
    std::shared_ptr<CredentialCache> credentials = {};
    std::string ca_file = {};  // If it is empty, SSL_CERT_FILE or the system's authorities apply.
    int max_attempts = 0;      // If it is zero, `patience` decides.
    Patience patience = {};
  };
  // Returns whether a response with status 2xx is what the service sends for the request.
  using Validator = std::function<bool(const HttpResponse&)>;

  // `system` must outlive the client.
  Client(const System& system, Settings settings)
      : system_(system), settings_(std::move(settings)) {}

  const Protocol& protocol() const { return *settings_.protocol; }

  // Returns a valid response with status 2xx, or an error of Protocol::ErrorOf(). The request must
  // be safe to repeat.
  Result<HttpResponse> Call(const HttpRequest& request, const Validator& is_valid);

 private:
  struct Attempt {
    Result<HttpResponse> outcome;
    Duration retry_after = {};  // How long the server asked the client to wait.
    bool may_be_spurious = false;
    bool has_new_credentials = false;
  };
  Attempt TryOnce(const HttpRequest& request, const Validator& is_valid);
  // Waits for the next attempt after that many `failures`, or returns false to give up.
  bool Pause(int failures, Duration pause, const Status& error) const;

  const System& system_;
  const Settings settings_;
  std::atomic<bool> is_endpoint_known_ = settings_.patience.is_endpoint_known;
};

}  // namespace rutile::external
