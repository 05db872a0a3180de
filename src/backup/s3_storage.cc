// S3 over libcurl, which signs the requests.

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <thread>
#include <utility>

#include "backup/storage.h"
#include "base/time.h"
#include "crypto/digest.h"

namespace rutile::backup {
namespace {

constexpr int kAttempts = 6;  // With pauses of six seconds in all.
constexpr Duration kFirstPause = Milliseconds(200);
constexpr long kConnectSeconds = 10, kStalledSeconds = 60;

struct HttpAnswer {
  long status = 0;
  std::string body = {};
};

// The texts of all elements of that name. Names of objects have nothing that XML would escape.
std::vector<std::string> Elements(const std::string& xml, const std::string& name) {
  const std::string open = "<" + name + ">";
  std::vector<std::string> texts;
  for (std::size_t at = xml.find(open); at != std::string::npos; at = xml.find(open, at)) {
    at += open.size();
    texts.push_back(xml.substr(at, xml.find('<', at) - at));
  }
  return texts;
}

// This libcurl signs a query as it stands, so it must be in its canonical form.
std::string InQuery(const std::string& name) {
  std::string encoded;
  for (const char c : name) encoded += c == '/' ? "%2F" : std::string(1, c);
  return encoded;
}

std::size_t Gather(char* bytes, std::size_t size, std::size_t count, void* body) {
  static_cast<std::string*>(body)->append(bytes, size * count);
  return size * count;
}

class S3Storage final : public Storage {
 public:
  // `prefix` is empty, or ends with a slash.
  S3Storage(std::string location, std::string bucket_url, std::string prefix, S3Options options)
      : location_(std::move(location)),
        bucket_url_(std::move(bucket_url)),
        prefix_(std::move(prefix)),
        options_(std::move(options)) {}

  const std::string& location() const override { return location_; }

  Status Put(const std::string& name, std::string_view bytes) override {
    return Ask("PUT", prefix_ + name, bytes).status();
  }
  Result<std::string> Get(const std::string& name) override { return Ask("GET", prefix_ + name); }
  Status Remove(const std::string& name) override {
    Status status = Ask("DELETE", prefix_ + name).status();
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }
  Result<std::vector<std::string>> List(const std::string& folder) override {
    const std::string front = prefix_ + folder + "/";
    std::vector<std::string> names;
    while (true) {
      std::string query = "?list-type=2&prefix=" + InQuery(front);
      if (!names.empty()) query += "&start-after=" + InQuery(front + names.back());
      RUTILE_ASSIGN_OR_RETURN(const std::string page, Ask("GET", query));
      const std::size_t before = names.size();
      for (const std::string& key : Elements(page, "Key")) {
        if (key.starts_with(front) && key != front) names.push_back(key.substr(front.size()));
      }
      const bool has_more = Elements(page, "IsTruncated") == std::vector<std::string>{"true"};
      if (!has_more || names.size() == before) return names;
    }
  }

 private:
  // Every request may be repeated.
  Result<std::string> Ask(const char* method, const std::string& path,
                          std::string_view body = "") const {
    for (int attempt = 1;; ++attempt) {
      Result<HttpAnswer> answer = Send(method, bucket_url_ + "/" + path, body);
      if (answer.ok() && answer.value().status / 100 == 2) return std::move(answer).value().body;
      Status status = answer.ok() ? RefusalOf(answer.value()) : answer.status();
      if (status.code() != Code::kUnavailable || attempt == kAttempts) {
        return std::move(status).WithContext(std::string(method) + " " + bucket_url_ + "/" + path);
      }
      std::this_thread::sleep_for(kFirstPause * (1 << (attempt - 1)));
    }
  }

  static Status RefusalOf(const HttpAnswer& answer) {
    std::string why = "HTTP " + std::to_string(answer.status);
    for (const char* part : {"Code", "Message"}) {
      for (const std::string& text : Elements(answer.body, part)) why += ": " + text;
    }
    if (answer.status >= 500 || answer.status == 429 || answer.status == 408) {
      return Status(Code::kUnavailable, why);
    }
    if (why.find("NoSuchBucket") != std::string::npos) {
      return Status(Code::kFailedPrecondition, why + "; make the bucket first");
    }
    if (answer.status == 404) return Status(Code::kNotFound, why);
    return Status(Code::kFailedPrecondition,
                  why +
                      "; check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, and this "
                      "machine's clock");
  }

  Result<HttpAnswer> Send(std::string_view method, const std::string& url,
                          std::string_view body) const {
    // It keeps its connections.
    static thread_local const std::unique_ptr<CURL, void (*)(CURL*)> handle(::curl_easy_init(),
                                                                            ::curl_easy_cleanup);
    const auto set = [](CURLoption option, auto value) {
      ::curl_easy_setopt(handle.get(), option, value);
    };
    std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(nullptr, ::curl_slist_free_all);
    const auto add = [&](const std::string& line) {
      headers.reset(::curl_slist_append(headers.release(), line.c_str()));
    };
    add("x-amz-content-sha256: " + crypto::Sha256(body));
    if (!options_.session_token.empty()) add("x-amz-security-token: " + options_.session_token);
    HttpAnswer answer;
    std::array<char, CURL_ERROR_SIZE> error = {};
    ::curl_easy_reset(handle.get());
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_CUSTOMREQUEST, std::string(method).c_str());
    if (method == "PUT") {
      add("content-type: application/octet-stream");
      set(CURLOPT_POSTFIELDS, body.data());
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
    }
    set(CURLOPT_HTTPHEADER, headers.get());
    set(CURLOPT_AWS_SIGV4, ("aws:amz:" + options_.region + ":s3").c_str());
    set(CURLOPT_USERNAME, options_.access_key.c_str());
    set(CURLOPT_PASSWORD, options_.secret_key.c_str());
    if (!options_.ca.empty()) set(CURLOPT_CAINFO, options_.ca.c_str());
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
    set(CURLOPT_LOW_SPEED_LIMIT, 1L);
    set(CURLOPT_LOW_SPEED_TIME, kStalledSeconds);
    set(CURLOPT_WRITEFUNCTION, Gather);
    set(CURLOPT_WRITEDATA, &answer.body);
    set(CURLOPT_ERRORBUFFER, error.data());
    const CURLcode result = ::curl_easy_perform(handle.get());
    ::curl_easy_getinfo(handle.get(), CURLINFO_RESPONSE_CODE, &answer.status);
    ::curl_easy_reset(handle.get());  // Nothing of this call is pointed to any more.
    if (result == CURLE_OK) return answer;
    return Status(Code::kUnavailable, error[0] != 0 ? error.data() : ::curl_easy_strerror(result));
  }

  const std::string location_;
  const std::string bucket_url_;
  const std::string prefix_;
  const S3Options options_;
};

}  // namespace

Result<std::unique_ptr<Storage>> NewS3Storage(const std::string& location, S3Options options) {
  const auto refuse = [&](const char* why) {
    return Status(Code::kInvalidArgument, location + ": " + why);
  };
  std::string path = location.substr(std::string_view("s3://").size());
  if (!path.ends_with('/')) path += '/';
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("-_./").find(c) != std::string_view::npos;
  };
  const bool has_odd_part = path.starts_with('/') || path.find("//") != std::string::npos ||
                            path.find("./") != std::string::npos;
  if (has_odd_part || !std::ranges::all_of(path, is_plain)) {
    return refuse("write s3://BUCKET/PREFIX, with letters, digits, '-', '_', '.' and '/'");
  }
  if (options.access_key.empty() || options.secret_key.empty()) {
    return refuse("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  std::string endpoint = options.endpoint;
  if (endpoint.empty()) endpoint = "https://s3." + options.region + ".amazonaws.com";
  if (!endpoint.starts_with("http://") && !endpoint.starts_with("https://")) {
    return refuse("the endpoint of S3 must begin with https:// or http://");
  }
  if (!endpoint.ends_with('/')) endpoint += '/';
  static const CURLcode started = ::curl_global_init(CURL_GLOBAL_DEFAULT);
  if (started != CURLE_OK) return Status(Code::kInternal, ::curl_easy_strerror(started));
  const std::size_t slash = path.find('/');
  return std::unique_ptr<Storage>(std::make_unique<S3Storage>(
      location, endpoint + path.substr(0, slash), path.substr(slash + 1), std::move(options)));
}

}  // namespace rutile::backup
