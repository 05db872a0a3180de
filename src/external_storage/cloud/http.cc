#include "external_storage/cloud/http.h"

#include <curl/curl.h>
#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <memory>
#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"
#include "crypto/digest.h"

namespace rutile::external {
namespace {

constexpr long kConnectSeconds = 10;
constexpr long kStalledSeconds = 60;
constexpr long kMetadataSeconds = 5;
constexpr std::size_t kMaxResponseHeaders = 200;

// libcurl knows only the path of the distribution that built it, and the tar archive runs on
// others too.
constexpr std::array kSystemCaFiles = {"/etc/ssl/certs/ca-certificates.crt",
                                       "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
                                       "/etc/ssl/cert.pem"};

std::string CaFileFor(const HttpRequest& request) {
  if (!request.ca_file.empty()) return request.ca_file;
  for (const char* path : kSystemCaFiles) {
    if (::access(path, R_OK) == 0) return path;
  }
  return {};
}

std::string PercentEncode(std::string_view text, std::string_view kept = "-_.~") {
  std::string encoded;
  for (const char c : text) {
    const bool is_kept =
        std::isalnum(static_cast<unsigned char>(c)) != 0 || kept.find(c) != std::string_view::npos;
    encoded += is_kept ? std::string(1, c) : "%" + ToUpperHex({&c, 1});
  }
  return encoded;
}

struct Download {
  std::size_t max_bytes = 0;
  HttpResponse response = {};
};

std::size_t OnBodyBytes(char* bytes, std::size_t size, std::size_t count, void* context) {
  Download& download = *static_cast<Download*>(context);
  if (download.response.body.size() + size * count > download.max_bytes) return 0;
  if (download.response.body.empty()) {
    // Growing the string step by step would take up to three times the memory.
    const std::string length = download.response.Header("content-length");
    std::size_t expected = 0;
    std::from_chars(length.data(), length.data() + length.size(), expected);
    download.response.body.reserve(std::min(expected, download.max_bytes));
  }
  download.response.body.append(bytes, size * count);
  return size * count;
}

std::size_t OnHeaderLine(char* bytes, std::size_t size, std::size_t count, void* context) {
  Fields& headers = static_cast<Download*>(context)->response.headers;
  const std::string_view line(bytes, size * count);
  // An interim response or a proxy's may precede the final one.
  if (line.starts_with("HTTP/")) headers.clear();
  const std::size_t colon = line.find(':');
  if (colon != std::string_view::npos && headers.size() < kMaxResponseHeaders) {
    headers[AsciiLower(line.substr(0, colon))] = Trim(line.substr(colon + 1));
  }
  return line.size();
}

// libcurl calls this at least once a second, and aborts the transfer unless it returns zero.
int OnProgress(void* is_wanted, curl_off_t /*download_total*/, curl_off_t /*downloaded*/,
               curl_off_t /*upload_total*/, curl_off_t /*uploaded*/) {
  return static_cast<const std::atomic<bool>*>(is_wanted)->load() ? 0 : 1;
}

Status TransportError(CURLcode code, const std::string& detail, std::size_t max_bytes) {
  switch (code) {
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
      return Status(
          Code::kFailedPrecondition,
          detail +
              "; check the endpoint's host name, and set SSL_CERT_FILE, or for S3 AWS_CA_BUNDLE, "
              "to a PEM file with the authority that signed the server's certificate");
    case CURLE_FILESIZE_EXCEEDED:
    case CURLE_WRITE_ERROR:
      return Status(
          Code::kFailedPrecondition,
          fmt::format("the response is too large; check the endpoint (the limit is {} bytes)",
                      max_bytes));
    default: return Status(Code::kUnavailable, detail);
  }
}

}  // namespace

Result<Url> Url::Parse(const std::string& text) {
  const std::unique_ptr<CURLU, void (*)(CURLU*)> parsed(::curl_url(), ::curl_url_cleanup);
  const auto part = [&](CURLUPart which, unsigned flags = 0) {
    char* raw = nullptr;
    ::curl_url_get(parsed.get(), which, &raw, flags);
    const std::unique_ptr<char, void (*)(void*)> owned(raw, ::curl_free);
    return std::string(raw == nullptr ? "" : raw);
  };
  const bool is_https = text.starts_with("https://");
  if ((!is_https && !text.starts_with("http://")) ||
      ::curl_url_set(parsed.get(), CURLUPART_URL, text.c_str(), 0) != CURLUE_OK) {
    // It may be a connection string, or have credentials in another form.
    const bool is_safe = text.find_first_of("@?=") == std::string::npos;
    return Status(Code::kInvalidArgument, (is_safe ? Printable(text) : "the address") +
                                              " is not a URL that begins with https:// or http://");
  }
  if (!part(CURLUPART_USER).empty() || !part(CURLUPART_PASSWORD).empty()) {
    return Status(Code::kInvalidArgument, "the URL must not contain a user or password");
  }
  return Url{.is_https = is_https,
             .host = part(CURLUPART_HOST),
             .port = part(CURLUPART_PORT, CURLU_NO_DEFAULT_PORT),
             .path = part(CURLUPART_PATH),
             .query = part(CURLUPART_QUERY)};
}

std::string Url::Authority() const { return port.empty() ? host : host + ":" + port; }

std::string Url::ToString() const {
  return (is_https ? "https://" : "http://") + Authority() + path + (query.empty() ? "" : "?") +
         query;
}

Url Url::Append(std::string_view segments) const {
  Url longer = *this;
  if (!longer.path.ends_with('/')) longer.path += '/';
  longer.path += segments;
  return longer;
}

std::string EncodeQuery(const Fields& parameters) {
  std::string query;
  for (const auto& [name, value] : parameters) {
    if (!query.empty()) query += '&';
    query.append(PercentEncode(name)).append("=").append(PercentEncode(value));
  }
  return query;
}

std::string EncodePath(std::string_view key) { return PercentEncode(key, "-_.~/"); }

std::string EncodeSegment(std::string_view text) { return PercentEncode(text); }

std::string Md5InBase64(std::string_view body) {
  crypto::Hasher hasher;
  const Result<std::string_view> md5 = hasher.Digest(crypto::HashAlgorithm::kMd5, body);
  return md5.ok() ? crypto::ToBase64(md5.value()) : "";
}

std::string HttpResponse::Header(const std::string& name) const {
  const auto found = headers.find(name);
  return found == headers.end() ? "" : found->second;
}

Result<HttpResponse> SendHttp(const HttpRequest& request) {
  static const CURLcode started = ::curl_global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) return Status(Code::kInternal, ::curl_easy_strerror(started));
  static thread_local const std::unique_ptr<CURL, void (*)(CURL*)> handle(::curl_easy_init(),
                                                                          ::curl_easy_cleanup);
  const auto set = [](CURLoption option, auto value) {
    ::curl_easy_setopt(handle.get(), option, value);
  };
  std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(nullptr, ::curl_slist_free_all);
  for (const auto& [name, value] : request.headers) {
    if (value.find_first_of("\r\n") != std::string::npos) {
      return Status(Code::kInvalidArgument, "the value for " + name + " contains a line break");
    }
    const std::string line = std::string(name).append(": ").append(value);
    headers.reset(::curl_slist_append(headers.release(), line.c_str()));
  }
  Download download{.max_bytes = request.max_response_bytes};
  std::array<char, CURL_ERROR_SIZE> error = {};
  set(CURLOPT_URL, request.url.ToString().c_str());
  set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
  if (request.method == "PUT" || request.method == "POST") {
    // With a null pointer, libcurl would read the body from standard input.
    set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  }
  set(CURLOPT_HTTPHEADER, headers.get());
  if (const std::string ca = CaFileFor(request); !ca.empty()) set(CURLOPT_CAINFO, ca.c_str());
  set(CURLOPT_CA_CACHE_TIMEOUT, 0L);  // Each new connection reads the file, which may be rotated.
  if (!request.cert_file.empty()) {
    set(CURLOPT_SSLCERT, request.cert_file.c_str());
    set(CURLOPT_SSLKEY, request.key_file.c_str());
  }
  if (const long ms = request.is_metadata ? kMetadataSeconds * 1000 : request.direct_timeout_ms) {
    set(CURLOPT_PROXY, "");
    set(CURLOPT_TIMEOUT_MS, ms);
  }
  // A node must be trusted by the given authorities alone.
  if (request.direct_timeout_ms != 0) set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
  set(CURLOPT_LOW_SPEED_LIMIT, 1L);
  set(CURLOPT_LOW_SPEED_TIME, kStalledSeconds);
  set(CURLOPT_MAXFILESIZE_LARGE, static_cast<curl_off_t>(request.max_response_bytes));
  set(CURLOPT_WRITEFUNCTION, OnBodyBytes);
  set(CURLOPT_WRITEDATA, &download);
  set(CURLOPT_HEADERFUNCTION, OnHeaderLine);
  set(CURLOPT_HEADERDATA, &download);
  if (request.is_wanted != nullptr) {
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFOFUNCTION, OnProgress);
    set(CURLOPT_XFERINFODATA, request.is_wanted);
  }
  set(CURLOPT_ERRORBUFFER, error.data());
  const CURLcode result = ::curl_easy_perform(handle.get());
  ::curl_easy_getinfo(handle.get(), CURLINFO_RESPONSE_CODE, &download.response.status);
  ::curl_easy_reset(handle.get());  // The handle must not keep pointers into this frame.
  if (result == CURLE_OK) return std::move(download.response);
  return TransportError(result, error[0] != 0 ? error.data() : ::curl_easy_strerror(result),
                        request.max_response_bytes);
}

}  // namespace rutile::external
