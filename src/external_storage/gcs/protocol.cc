#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <utility>

#include "base/hex.h"
#include "base/json.h"
#include "base/printable.h"
#include "crypto/digest.h"
#include "external_storage/cloud/oauth.h"
#include "external_storage/gcs/gcs.h"

namespace rutile::external::gcs {
namespace {

std::string TextOf(const nlohmann::json& object, const char* member) {
  const auto found = object.find(member);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

class GcsProtocol final : public Protocol {
 public:
  GcsProtocol(Url endpoint, Bucket bucket)
      : endpoint_(std::move(endpoint)),
        bucket_(std::move(bucket)),
        objects_("storage/v1/b/" + EncodeSegment(bucket_.name) + "/o") {}

  std::string_view name() const override { return "GCS"; }

  // Only a multipart upload can set a storage class.
  HttpRequest Put(const std::string& key, std::string_view bytes,
                  std::string* buffer) const override {
    const nlohmann::json metadata = WithoutEmptyValues(
        {{"name", key}, {"md5Hash", Md5InBase64(bytes)}, {"storageClass", bucket_.storage_class}});
    const std::string boundary = ToHex(crypto::SecureRandomBytes(16));
    const std::string end = "\r\n--" + boundary + "--\r\n";
    *buffer = fmt::format(
        "--{0}\r\nContent-Type: application/json\r\n\r\n{1}\r\n"
        "--{0}\r\nContent-Type: application/octet-stream\r\n\r\n",
        boundary, DumpJson(metadata));
    buffer->reserve(buffer->size() + bytes.size() + end.size());
    buffer->append(bytes).append(end);
    return {.method = "POST",
            .url = UrlOf("upload/" + objects_,
                         {{"uploadType", "multipart"}, {"predefinedAcl", bucket_.predefined_acl}}),
            .headers = {{"content-type", "multipart/related; boundary=" + boundary}},
            .body = *buffer};
  }
  HttpRequest Get(const std::string& key) const override {
    return {.url = UrlOf(objects_ + "/" + EncodeSegment(key), {{"alt", "media"}})};
  }
  HttpRequest Delete(const std::string& key) const override {
    return {.method = "DELETE", .url = UrlOf(objects_ + "/" + EncodeSegment(key), {})};
  }
  HttpRequest List(const std::string& prefix, const ListingPage& previous) const override {
    return {.url = UrlOf(objects_, {{"prefix", prefix}, {"pageToken", previous.next_token}})};
  }
  void Authorize(const Credentials& credentials, std::int64_t /*unix_seconds*/,
                 HttpRequest* request) const override {
    if (credentials.session_token.empty()) return;
    request->headers["authorization"] = "Bearer " + credentials.session_token;
  }

  // An upload returns the object. A deletion returns nothing, which emulators spell as JSON.
  bool IsAcknowledgement(const HttpResponse& response) const override {
    return response.status == 204 || ParseJson<nlohmann::json>(response.body).is_null() ||
           ParseJsonFields(response.body)["kind"] == "storage#object";
  }
  std::optional<ListingPage> ParseListing(std::string_view body) const override {
    auto json = ParseJson<nlohmann::json>(body);
    if (TextOf(json, "kind") != "storage#objects") return std::nullopt;
    ListingPage page{.next_token = TextOf(json, "nextPageToken")};
    page.is_truncated = !page.next_token.empty();
    for (const nlohmann::json& object : json["items"]) {
      if (page.keys.emplace_back(TextOf(object, "name")).empty()) return std::nullopt;
    }
    return page;
  }

  Status ErrorOf(const HttpRequest& request, const HttpResponse& response,
                 const Credentials& credentials) const override {
    // The errors of downloads are plain text.
    auto json = ParseJson<nlohmann::json>(response.body);
    const std::string message = json.is_object() ? TextOf(json["error"], "message") : response.body;
    const std::string what = fmt::format("HTTP {}: {}", response.status, Printable(message, 500));
    if (response.is_transient() || message.starts_with("Provided MD5 hash")) {
      return Status(Code::kUnavailable, what);
    }
    std::string advice = "check the endpoint and the bucket's settings";
    if (response.status == 404) {
      const bool is_absent =
          message.starts_with("No such object") || message.starts_with("Not Found");
      if (is_absent && !request.url.path.ends_with(objects_)) return Status(Code::kNotFound, what);
      advice = "check the endpoint and the bucket's name, or create the bucket first";
    } else if (RejectsCredentials(response)) {
      advice = credentials.source.empty()
                   ? "no credentials were sent, so set GOOGLE_APPLICATION_CREDENTIALS or select "
                     "the role `instance`"
                   : credentials.source + " needs roles/storage.objectUser for this bucket";
    }
    return Status(Code::kFailedPrecondition, what + "; " + advice);
  }
  bool RejectsCredentials(const HttpResponse& response) const override {
    return response.status == 401 || response.status == 403;
  }
  bool MayBeSpurious(const HttpResponse& response, const Credentials& credentials) const override {
    return response.status == 401 && !credentials.session_token.empty();
  }

 private:
  Url UrlOf(const std::string& path, Fields query) const {
    Url url = endpoint_.Append(path);
    url.query = EncodeQuery(WithoutEmptyValues(std::move(query)));
    return url;
  }

  const Url endpoint_;
  const Bucket bucket_;
  const std::string objects_;  // The path of the bucket's collection of objects.
};

}  // namespace

std::string_view WithoutApiPath(std::string_view endpoint) {
  for (const std::string_view suffix : {"/", "/storage/v1"}) {
    if (endpoint.ends_with(suffix)) endpoint.remove_suffix(suffix.size());
  }
  return endpoint;
}

Result<std::shared_ptr<const Protocol>> NewProtocol(Bucket bucket) {
  const std::string custom(WithoutApiPath(bucket.endpoint));
  RUTILE_ASSIGN_OR_RETURN(Url endpoint,
                          Url::Parse(custom.empty() ? "https://storage.googleapis.com" : custom));
  return {std::make_shared<const GcsProtocol>(std::move(endpoint), std::move(bucket))};
}

}  // namespace rutile::external::gcs
