#include "external_storage/s3/client.h"

#include <algorithm>
#include <charconv>

#include "base/backoff.h"
#include "env/posix/posix_clock.h"
#include "external_storage/s3/errors.h"
#include "external_storage/s3/signing.h"

namespace rutile::external::s3 {
namespace {

constexpr Duration kFirstBackoff = Milliseconds(200);
constexpr Duration kMaxBackoff = Seconds(20);

Duration RetryAfter(const HttpResponse& response) {
  const std::string text = response.Header("retry-after");
  int seconds = 0;
  std::from_chars(text.data(), text.data() + text.size(), seconds);
  return std::clamp(Seconds(seconds), Duration(), kMaxBackoff);
}

// Adds up to a quarter, so that jobs that were throttled together do not return together.
Duration WithJitter(Duration pause) {
  return pause + pause * static_cast<std::int64_t>(posix::RandomSeed() % 256) / 1024;
}

// Some servers quote the request's credentials in an error. Very short ones are left alone, because
// replacing them would garble the rest of the document.
void RemoveCredentials(const Credentials& credentials, std::string* text) {
  constexpr std::size_t kMinSecretBytes = 8;
  for (const std::string* secret :
       {&credentials.session_token, &credentials.secret_key, &credentials.access_key}) {
    if (secret->size() < kMinSecretBytes) continue;
    for (std::size_t at = text->find(*secret); at != std::string::npos;
         at = text->find(*secret, at + 1)) {
      text->replace(at, secret->size(), secret->size(), '*');
    }
  }
}

}  // namespace

Status Client::CheckCredentialSource() {
  Status status = credentials_->Get().status();
  return status.code() == Code::kInvalidArgument ? std::move(status) : Status();
}

Result<HttpResponse> Client::Call(const HttpRequest& request, const Validator& is_valid) {
  Backoff backoff(kFirstBackoff, kMaxBackoff);
  bool has_renewed = false;
  for (int failures = 0;;) {
    Attempt attempt = TryOnce(request, is_valid);
    if (attempt.outcome.ok()) return std::move(attempt.outcome);
    if (attempt.has_new_credentials && !std::exchange(has_renewed, true)) continue;
    Status error = attempt.outcome.status();
    const bool is_canceled = settings_.is_wanted != nullptr && !settings_.is_wanted->load();
    if (error.code() != Code::kUnavailable || is_canceled || ++failures >= settings_.max_attempts) {
      return std::move(error).WithContext(request.method + " " + request.url.ToString());
    }
    system_.Sleep(WithJitter(std::max(backoff.Next(), attempt.retry_after)));
  }
}

Client::Attempt Client::TryOnce(HttpRequest request, const Validator& is_valid) {
  const Result<Credentials> credentials = credentials_->Get();
  if (!credentials.ok()) return {.outcome = credentials.status()};
  request.ca_file = settings_.ca_file;
  request.is_wanted = settings_.is_wanted;
  Sign(credentials.value(),
       {.region = settings_.region, .service = "s3", .unix_seconds = system_.UnixSeconds()},
       &request);
  Result<HttpResponse> sent = system_.Send(request);
  if (!sent.ok()) return {.outcome = std::move(sent)};

  HttpResponse& response = sent.value();
  const bool is_success = response.status / 100 == 2;
  if (is_success && is_valid(response)) return {.outcome = std::move(sent)};
  RemoveCredentials(credentials.value(), &response.body);
  if (is_success) {
    return {.outcome = Status(Code::kUnavailable,
                              DescribeResponse(response) +
                                  ", but the response is not a valid S3 response to this request; "
                                  "check the endpoint and any proxy")};
  }
  Attempt failed{.outcome = ToStatus(request, response, credentials.value(), settings_.advice),
                 .retry_after = RetryAfter(response)};
  if (RejectsCredentials(response)) {
    const Result<bool> replaced = credentials_->Replace(credentials.value());
    if (!replaced.ok()) {
      failed.outcome = replaced.status().WithContext(DescribeResponse(response) +
                                                     "; reloading the credentials failed");
    }
    failed.has_new_credentials = replaced.ok() && replaced.value();
  }
  return failed;
}

}  // namespace rutile::external::s3
