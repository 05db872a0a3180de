#include "external_storage/s3/storage.h"

#include <algorithm>
#include <cctype>
#include <set>
#include <utility>

#include "external_storage/paths.h"
#include "external_storage/s3/client.h"
#include "external_storage/s3/config.h"
#include "external_storage/s3/credential_chain.h"
#include "external_storage/s3/signing.h"
#include "external_storage/s3/xml.h"

namespace rutile::external::s3 {
namespace {

constexpr std::size_t kMaxListingBytes = std::size_t{256} << 20;

// S3 acknowledges a write without a body. Some other servers send one, but also an ETag.
bool IsAcknowledgement(const HttpResponse& response) {
  return response.body.empty() ||
         (!response.Header("etag").empty() && !ParseErrorDocument(response.body));
}

// Implements Storage with the objects under one prefix of an S3 bucket. Blocking and thread-safe.
class BucketStorage final : public Storage {
 public:
  BucketStorage(BucketPrefix objects, std::unique_ptr<Client> client)
      : objects_(std::move(objects)), client_(std::move(client)) {}

  const std::string& location() const override { return objects_.location; }

  Status Put(const std::string& name, std::string_view bytes) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    HttpRequest request{
        .method = "PUT", .url = ObjectUrl(name), .headers = objects_.put_headers, .body = bytes};
    request.headers["content-type"] = "application/octet-stream";
    AddChecksum(&request);
    return client_->Call(request, IsAcknowledgement).status();
  }

  Result<std::string> Get(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    const auto is_whole = [](const HttpResponse& response) { return response.status == 200; };
    RUTILE_ASSIGN_OR_RETURN(
        HttpResponse response,
        client_->Call({.url = ObjectUrl(name), .max_response_bytes = objects_.max_get_bytes},
                      is_whole));
    return std::move(response.body);
  }

  Status Remove(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    Status status =
        client_->Call({.method = "DELETE", .url = ObjectUrl(name)}, IsAcknowledgement).status();
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }

  Result<std::vector<std::string>> List(const std::string& directory) override {
    const std::string prefix = objects_.prefix + directory + "/";
    std::set<std::string> names;
    std::set<Fields> positions;  // A server that repeats one would be asked forever.
    Fields position;
    while (positions.insert(position).second) {
      RUTILE_ASSIGN_OR_RETURN(const ListingPage page, ListPage(prefix, position));
      for (const std::string& key : page.keys) {
        if (key.starts_with(prefix) && key != prefix) names.insert(key.substr(prefix.size()));
      }
      if (!page.is_truncated) return std::vector<std::string>(names.begin(), names.end());
      if (!page.next_token.empty()) {
        position = {{"continuation-token", page.next_token}};
      } else if (!page.keys.empty()) {
        position = {{"start-after", page.keys.back()}};
      }
    }
    return Status(Code::kUnavailable,
                  objects_.location + ": the listing of " + directory +
                      " is truncated, but the server does not say where it continues; check that "
                      "it supports ListObjectsV2");
  }

 private:
  Url ObjectUrl(const std::string& name) const {
    return objects_.bucket.Append(EncodePath(objects_.prefix + name));
  }

  Result<ListingPage> ListPage(const std::string& prefix, Fields query) {
    query.insert({{"list-type", "2"}, {"prefix", prefix}});
    HttpRequest request{.url = objects_.bucket.Append(""), .max_response_bytes = kMaxListingBytes};
    request.url.query = EncodeQuery(query);
    std::optional<ListingPage> page;
    const auto parse = [&page](const HttpResponse& response) {
      page = ParseListingPage(response.body);
      return page.has_value();
    };
    RUTILE_RETURN_IF_ERROR(client_->Call(request, parse).status());
    return *std::move(page);
  }

  const BucketPrefix objects_;
  const std::unique_ptr<Client> client_;
};

}  // namespace

std::unique_ptr<Storage> NewBucketStorage(BucketPrefix objects, std::unique_ptr<Client> client) {
  return std::make_unique<BucketStorage>(std::move(objects), std::move(client));
}

Result<std::unique_ptr<Storage>> OpenBucket(const std::string& location, const Options& options,
                                            const System& system) {
  std::string path = location.substr(std::string_view("s3://").size());
  if (!path.ends_with('/')) path += '/';
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("-_./").find(c) != std::string_view::npos;
  };
  const bool has_odd_part = path.starts_with('/') || path.find("//") != std::string::npos ||
                            path.find("./") != std::string::npos;
  if (has_odd_part || !std::ranges::all_of(path, is_plain)) {
    return Status(
        Code::kInvalidArgument,
        location + ": write s3://BUCKET/PREFIX, with letters, digits, '-', '_', '.' and '/'");
  }
  const std::size_t slash = path.find('/');
  RUTILE_ASSIGN_OR_RETURN(const Config config, Config::Load(options, system));
  RUTILE_ASSIGN_OR_RETURN(Url bucket, config.BucketUrl(path.substr(0, slash)));
  Client::Settings settings{.region = config.Region(), .ca_file = config.CaFile()};
  RUTILE_ASSIGN_OR_RETURN(settings.max_attempts, config.MaxAttempts());
  auto credentials = std::make_shared<CredentialCache>(
      system, [options, &system] { return LoadCredentials(options, system); });
  auto client = std::make_unique<Client>(system, std::move(settings), std::move(credentials));
  RUTILE_RETURN_IF_ERROR(client->CheckCredentialSource().WithContext(location));
  return NewBucketStorage(
      {.location = location, .bucket = std::move(bucket), .prefix = path.substr(slash + 1)},
      std::move(client));
}

}  // namespace rutile::external::s3
