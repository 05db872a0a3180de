#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <ctime>
#include <utility>

#include "base/percent_decode.h"
#include "base/printable.h"
#include "base/text.h"
#include "crypto/digest.h"
#include "external_storage/azure/azure.h"

namespace rutile::external::azure {
namespace {

// This version accepts 5,000 MiB in one upload, and knows the tier Cold.
constexpr char kApiVersion[] = "2021-12-02";

std::string HttpDate(std::time_t seconds) {
  std::tm utc = {};
  ::gmtime_r(&seconds, &utc);
  std::array<char, 32> text = {};
  std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &utc);
  return text.data();
}

// Returns what a shared key signs. REQUIRES: the query comes from EncodeQuery().
std::string StringToSign(const std::string& account, const HttpRequest& request) {
  Fields headers = request.headers;
  if (!request.body.empty()) headers["content-length"] = std::to_string(request.body.size());
  std::string text = request.method + "\n";
  for (const char* name :
       {"content-encoding", "content-language", "content-length", "content-md5", "content-type",
        "date", "if-modified-since", "if-match", "if-none-match", "if-unmodified-since", "range"}) {
    text.append(headers[name]).append("\n");
  }
  for (const auto& [name, value] : headers) {
    if (name.starts_with("x-ms-")) text += fmt::format("{}:{}\n", name, value);
  }
  text += "/" + account + request.url.path;
  for (std::string_view query = request.url.query; !query.empty();) {
    std::string_view value = TakeField(&query, '&');
    const std::string_view name = TakeField(&value, '=');
    text += fmt::format("\n{}:{}", name, PercentDecode(value));
  }
  return text;
}

class AzureProtocol final : public Protocol {
 public:
  AzureProtocol(Url url, Container container)
      : url_(std::move(url)), container_(std::move(container)) {}

  std::string_view name() const override { return "Azure"; }

  HttpRequest Put(const std::string& key, std::string_view bytes,
                  std::string* /*buffer*/) const override {
    Fields headers = WithoutEmptyValues({{"content-type", "application/octet-stream"},
                                         {"content-md5", Md5InBase64(bytes)},
                                         {"x-ms-blob-type", "BlockBlob"},
                                         {"x-ms-encryption-scope", container_.encryption_scope}});
    headers.merge(KeyHeaders());
    // Azure rejects a tier together with either kind of encryption.
    if (!container_.access_tier.empty() && container_.encryption_scope.empty() &&
        container_.encryption_key.empty()) {
      headers["x-ms-access-tier"] = container_.access_tier;
    }
    return {.method = "PUT", .url = UrlOf(key), .headers = std::move(headers), .body = bytes};
  }
  HttpRequest Get(const std::string& key) const override {
    return {.url = UrlOf(key), .headers = KeyHeaders()};
  }
  HttpRequest Delete(const std::string& key) const override {
    return {.method = "DELETE", .url = UrlOf(key)};
  }
  HttpRequest List(const std::string& prefix, const ListingPage& previous) const override {
    HttpRequest request{.url = url_};
    request.url.query = EncodeQuery(WithoutEmptyValues({{"restype", "container"},
                                                        {"comp", "list"},
                                                        {"prefix", prefix},
                                                        {"marker", previous.next_token}}));
    return request;
  }
  void Authorize(const Credentials& credentials, std::int64_t unix_seconds,
                 HttpRequest* request) const override {
    request->headers.insert({{"x-ms-version", kApiVersion}, {"x-ms-date", HttpDate(unix_seconds)}});
    if (std::string& query = request->url.query; !credentials.shared_access_signature.empty()) {
      query.append(query.empty() ? "" : "&").append(credentials.shared_access_signature);
    } else if (!credentials.session_token.empty()) {
      request->headers["authorization"] = "Bearer " + credentials.session_token;
    } else {
      const std::string signature =
          crypto::HmacSha256(crypto::FromBase64(credentials.secret_key).value_or(""),
                             StringToSign(container_.account, *request));
      request->headers["authorization"] =
          "SharedKey " + container_.account + ":" + crypto::ToBase64(signature);
    }
  }

  bool IsAcknowledgement(const HttpResponse& response) const override {
    return response.status == 201 || response.status == 202;
  }
  std::optional<ListingPage> ParseListing(std::string_view body) const override {
    return ParseBlobListing(body);
  }

  Status ErrorOf(const HttpRequest& /*request*/, const HttpResponse& response,
                 const Credentials& credentials) const override {
    const std::string code = response.Header("x-ms-error-code");
    // The message is left out, because it can quote headers, such as the encryption key.
    const std::string what = fmt::format("HTTP {} {}", response.status, Printable(code));
    if (response.is_transient() || code == "Md5Mismatch") return Status(Code::kUnavailable, what);
    if (code == "BlobNotFound") return Status(Code::kNotFound, what);
    std::string advice = "check the endpoint and the account's settings";
    if (code == "ContainerNotFound") {
      advice = "check the container's name, or create the container first";
    } else if (code == "BlobArchived") {
      advice = "the blob is in the archive tier; rehydrate it first";
    } else if (RejectsCredentials(response)) {
      advice = "check this machine's clock, and that the credentials from " + credentials.source +
               " are valid and may read, write, list and delete blobs";
    }
    return Status(Code::kFailedPrecondition, what + "; " + advice);
  }
  bool RejectsCredentials(const HttpResponse& response) const override {
    return response.status == 401 || response.status == 403;
  }

 private:
  Url UrlOf(const std::string& key) const { return url_.Append(EncodePath(key)); }
  Fields KeyHeaders() const {
    if (container_.encryption_key.empty()) return {};
    return {{"x-ms-encryption-algorithm", "AES256"},
            {"x-ms-encryption-key", container_.encryption_key},
            {"x-ms-encryption-key-sha256", container_.encryption_key_sha256}};
  }

  const Url url_;
  const Container container_;
};

}  // namespace

Result<Container> WithDefaults(Container container, const System& system) {
  constexpr std::size_t kMaxAccountBytes = 24;
  std::string& account = container.account;
  if (account.empty()) account = system.Variable("AZURE_STORAGE_ACCOUNT");
  // The name becomes part of a host name.
  if (account.empty() || account.size() > kMaxAccountBytes ||
      !std::ranges::all_of(account, [](unsigned char c) { return std::isalnum(c) != 0; })) {
    return Status(Code::kInvalidArgument,
                  "give the name of the storage account, with up to 24 letters and digits, in "
                  "AZURE_STORAGE_ACCOUNT");
  }
  if (container.endpoint.empty()) {
    container.endpoint = "https://" + account + ".blob.core.windows.net";
  }
  return container;
}

Result<std::shared_ptr<const Protocol>> NewProtocol(Container container) {
  if (container.endpoint.find('?') != std::string::npos) {
    return Status(Code::kInvalidArgument,
                  "remove the endpoint's part from '?' on, and give a shared access signature in "
                  "AZURE_STORAGE_SAS_TOKEN");
  }
  RUTILE_ASSIGN_OR_RETURN(const Url endpoint, Url::Parse(container.endpoint));
  Url url = endpoint.Append(EncodeSegment(container.name));
  return {std::make_shared<const AzureProtocol>(std::move(url), std::move(container))};
}

}  // namespace rutile::external::azure
