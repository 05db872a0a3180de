#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/credentials.h"
#include "external_storage/cloud/http.h"
#include "external_storage/cloud/xml.h"

namespace rutile::external {

// How S3, GCS or Azure spells the requests for one bucket, and their responses. Keys are not
// encoded. Implementations are immutable and do no I/O.
class Protocol {
 public:
  virtual ~Protocol() = default;

  // Names the service in messages.
  virtual std::string_view name() const = 0;

  // The body of the request points into `bytes` or into `buffer`.
  virtual HttpRequest Put(const std::string& key, std::string_view bytes,
                          std::string* buffer) const = 0;
  virtual HttpRequest Get(const std::string& key) const = 0;
  virtual HttpRequest Delete(const std::string& key) const = 0;
  // Asks for the page after `previous`, which is empty at first.
  virtual HttpRequest List(const std::string& prefix, const ListingPage& previous) const = 0;
  virtual void Authorize(const Credentials& credentials, std::int64_t unix_seconds,
                         HttpRequest* request) const = 0;

  // These two check responses with status 2xx, which proxies and other web servers send too.
  virtual bool IsAcknowledgement(const HttpResponse& response) const = 0;
  virtual std::optional<ListingPage> ParseListing(std::string_view body) const = 0;

  // Converts any other response to a status with advice for the operator:
  //   kUnavailable         The same request may succeed later.
  //   kNotFound            The bucket exists, but the object does not.
  //   kResourceExhausted   The storage or a quota is full.
  //   kFailedPrecondition  Anything else.
  virtual Status ErrorOf(const HttpRequest& request, const HttpResponse& response,
                         const Credentials& credentials) const = 0;
  // Returns whether the request may succeed with newer credentials.
  virtual bool RejectsCredentials(const HttpResponse& response) const = 0;
  // Returns whether the service sometimes sends this rejection for a valid request.
  virtual bool MayBeSpurious(const HttpResponse& /*response*/,
                             const Credentials& /*credentials*/) const {
    return false;
  }
};

}  // namespace rutile::external
