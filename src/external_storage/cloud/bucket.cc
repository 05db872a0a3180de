#include "external_storage/cloud/bucket.h"

#include <fmt/core.h>

#include <set>
#include <utility>

#include "external_storage/paths.h"

namespace rutile::external {
namespace {

constexpr std::size_t kMaxListingBytes = std::size_t{256} << 20;

// Implements Storage with the objects under one prefix of a bucket. Blocking and thread-safe.
class BucketStorage final : public Storage {
 public:
  BucketStorage(BucketPrefix objects, Client::Settings settings, const System& system)
      : objects_(std::move(objects)), client_(system, std::move(settings)) {}

  const std::string& location() const override { return objects_.location; }

  Status Put(const std::string& name, std::string_view bytes) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    std::string buffer;
    return Write(protocol_.Put(objects_.prefix + name, bytes, &buffer));
  }

  Result<std::string> Get(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    HttpRequest request = protocol_.Get(objects_.prefix + name);
    request.max_response_bytes = objects_.max_get_bytes;
    const auto is_whole = [](const HttpResponse& response) { return response.status == 200; };
    RUTILE_ASSIGN_OR_RETURN(HttpResponse response, client_.Call(request, is_whole));
    return std::move(response.body);
  }

  Result<std::string> GetRange(const std::string& name, std::uint64_t offset,
                               std::uint64_t length) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    HttpRequest request = protocol_.Get(objects_.prefix + name);
    request.headers["range"] = fmt::format("bytes={}-{}", offset, offset + length - 1);
    request.max_response_bytes = objects_.max_get_bytes;
    const auto has_data = [](const HttpResponse& response) {
      return response.status == 200 || response.status == 206;
    };
    RUTILE_ASSIGN_OR_RETURN(HttpResponse response, client_.Call(request, has_data));
    // HTTP lets a server ignore the range. rclone observes it, but responds with 200.
    if (response.status == 206 || !response.Header("content-range").empty()) {
      return std::move(response.body);
    }
    return response.body.erase(0, offset).substr(0, length);
  }

  Status Remove(const std::string& name) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    Status status = Write(protocol_.Delete(objects_.prefix + name));
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }

  Result<std::vector<std::string>> List(const std::string& directory) override {
    const std::string prefix = objects_.prefix + directory + "/";
    std::set<std::string> names;
    std::set<std::string> queries;  // A server that repeats a position would be asked forever.
    for (HttpRequest request = protocol_.List(prefix, {});
         queries.insert(request.url.query).second;) {
      RUTILE_ASSIGN_OR_RETURN(const ListingPage page, ListPage(request));
      for (const std::string& key : page.keys) {
        if (key.starts_with(prefix) && key != prefix) names.insert(key.substr(prefix.size()));
      }
      if (!page.is_truncated) return std::vector<std::string>(names.begin(), names.end());
      request = protocol_.List(prefix, page);
    }
    return Status(Code::kUnavailable,
                  objects_.location + ": the listing of " + directory +
                      " is truncated, but the server does not say where it continues; a server "
                      "for S3 must support ListObjectsV2");
  }

 private:
  Status Write(const HttpRequest& request) {
    const auto is_valid = [this](const HttpResponse& response) {
      return protocol_.IsAcknowledgement(response);
    };
    return client_.Call(request, is_valid).status();
  }

  Result<ListingPage> ListPage(HttpRequest request) {
    request.max_response_bytes = kMaxListingBytes;
    std::optional<ListingPage> page;
    const auto parse = [&](const HttpResponse& response) {
      page = protocol_.ParseListing(response.body);
      return page.has_value();
    };
    RUTILE_RETURN_IF_ERROR(client_.Call(request, parse).status());
    return *std::move(page);
  }

  const BucketPrefix objects_;
  Client client_;
  const Protocol& protocol_ = client_.protocol();
};

}  // namespace

std::unique_ptr<Storage> NewBucketStorage(BucketPrefix objects, Client::Settings settings,
                                          const System& system) {
  return std::make_unique<BucketStorage>(std::move(objects), std::move(settings), system);
}

}  // namespace rutile::external
