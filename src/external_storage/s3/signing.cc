#include "external_storage/s3/signing.h"

#include <array>
#include <ctime>

#include "base/hex.h"
#include "crypto/digest.h"

namespace rutile::external::s3 {
namespace {

// Returns a time such as "20130524T000000Z".
std::string AmzDate(std::int64_t unix_seconds) {
  const std::time_t seconds = unix_seconds;
  std::tm utc = {};
  ::gmtime_r(&seconds, &utc);
  std::array<char, 32> text = {};
  std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%SZ", &utc);
  return text.data();
}

}  // namespace

void Sign(const Credentials& credentials, const SigningScope& scope, HttpRequest* request) {
  const std::string time = AmzDate(scope.unix_seconds);
  const std::string body_hash = crypto::Sha256(request->body);
  Fields& headers = request->headers;
  headers["host"] = request->url.Authority();
  headers["x-amz-date"] = time;
  if (scope.service == "s3") headers["x-amz-content-sha256"] = body_hash;
  if (!credentials.session_token.empty()) {
    headers["x-amz-security-token"] = credentials.session_token;
  }

  std::string canonical =
      request->method + "\n" + request->url.path + "\n" + request->url.query + "\n";
  std::string names;
  for (const auto& [name, value] : headers) {
    canonical.append(name).append(":").append(value).append("\n");
    names.append(names.empty() ? "" : ";").append(name);
  }
  canonical += "\n" + names + "\n" + body_hash;

  std::string key = "AWS4" + credentials.secret_key;
  std::string path;
  for (const std::string& part :
       {time.substr(0, 8), scope.region, scope.service, std::string("aws4_request")}) {
    key = crypto::HmacSha256(key, part);
    path.append(path.empty() ? "" : "/").append(part);
  }
  const std::string signature = ToHex(crypto::HmacSha256(
      key, "AWS4-HMAC-SHA256\n" + time + "\n" + path + "\n" + crypto::Sha256(canonical)));
  headers["authorization"] = "AWS4-HMAC-SHA256 Credential=" + credentials.access_key + "/" + path +
                             ", SignedHeaders=" + names + ", Signature=" + signature;
}

void AddChecksum(HttpRequest* request) {
  if (std::string md5 = Md5InBase64(request->body); !md5.empty()) {
    request->headers["content-md5"] = std::move(md5);
  } else {
    request->headers["x-amz-checksum-sha256"] =
        crypto::ToBase64(FromHex(crypto::Sha256(request->body)).value_or(""));
  }
}

}  // namespace rutile::external::s3
