#include "external_storage/s3/protocol.h"

#include <utility>

#include "external_storage/s3/signing.h"

namespace rutile::external::s3 {
namespace {

class S3Protocol final : public Protocol {
 public:
  S3Protocol(Bucket bucket, std::string region)
      : bucket_(std::move(bucket)), region_(std::move(region)) {}

  std::string_view name() const override { return "S3"; }

  HttpRequest Put(const std::string& key, std::string_view bytes,
                  std::string* /*buffer*/) const override {
    HttpRequest request{
        .method = "PUT", .url = UrlOf(key), .headers = bucket_.put_headers, .body = bytes};
    request.headers["content-type"] = "application/octet-stream";
    AddChecksum(&request);
    return request;
  }
  HttpRequest Get(const std::string& key) const override { return {.url = UrlOf(key)}; }
  HttpRequest Delete(const std::string& key) const override {
    return {.method = "DELETE", .url = UrlOf(key)};
  }
  HttpRequest List(const std::string& prefix, const ListingPage& previous) const override {
    Fields query = {{"list-type", "2"}, {"prefix", prefix}};
    if (!previous.next_token.empty()) {
      query["continuation-token"] = previous.next_token;
    } else if (!previous.keys.empty()) {
      query["start-after"] = previous.keys.back();
    }
    HttpRequest request{.url = UrlOf("")};
    request.url.query = EncodeQuery(query);
    return request;
  }
  void Authorize(const Credentials& credentials, std::int64_t unix_seconds,
                 HttpRequest* request) const override {
    Sign(credentials, {.region = region_, .service = "s3", .unix_seconds = unix_seconds}, request);
  }

  // S3 acknowledges a write without a body. Some other servers send one, but also an ETag.
  bool IsAcknowledgement(const HttpResponse& response) const override {
    return response.body.empty() ||
           (!response.Header("etag").empty() && !ParseErrorDocument(response.body));
  }
  std::optional<ListingPage> ParseListing(std::string_view body) const override {
    return ParseListingPage(body);
  }
  Status ErrorOf(const HttpRequest& request, const HttpResponse& response,
                 const Credentials& credentials) const override {
    return ToStatus(request, response, credentials, bucket_.advice);
  }
  bool RejectsCredentials(const HttpResponse& response) const override {
    return s3::RejectsCredentials(response);
  }

 private:
  Url UrlOf(const std::string& key) const { return bucket_.url.Append(EncodePath(key)); }

  const Bucket bucket_;
  const std::string region_;
};

}  // namespace

Result<Client::Settings> ClientSettings(const Config& config, Bucket bucket) {
  RUTILE_ASSIGN_OR_RETURN(const int max_attempts, config.MaxAttempts());
  return Client::Settings{
      .protocol = std::make_shared<S3Protocol>(std::move(bucket), config.Region()),
      .ca_file = config.CaFile(),
      .max_attempts = max_attempts};
}

}  // namespace rutile::external::s3
