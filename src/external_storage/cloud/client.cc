#include "external_storage/cloud/client.h"

#include <algorithm>
#include <charconv>

#include "base/backoff.h"
#include "env/posix/posix_clock.h"

namespace rutile::external {
namespace {

constexpr Duration kFirstBackoff = Milliseconds(200);
constexpr Duration kMaxBackoff = Seconds(20);
// With that backoff, these attempts take about seven seconds and about five minutes.
constexpr int kQuickAttempts = 6;
constexpr int kPatientAttempts = 20;
constexpr int kSpuriousRetries = 3;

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

}  // namespace

Result<HttpResponse> Client::Call(const HttpRequest& request, const Validator& is_valid) {
  Backoff backoff(kFirstBackoff, kMaxBackoff);
  bool has_renewed = false;
  for (int failures = 0;;) {
    Attempt attempt = TryOnce(request, is_valid);
    if (attempt.outcome.ok()) return std::move(attempt.outcome);
    if (attempt.has_new_credentials && !std::exchange(has_renewed, true)) continue;
    Status error =
        attempt.outcome.status().WithContext(request.method + " " + request.url.ToString());
    const Duration pause = WithJitter(std::max(backoff.Next(), attempt.retry_after));
    const bool may_pass = error.code() == Code::kUnavailable ||
                          (attempt.may_be_spurious && failures < kSpuriousRetries);
    if (!may_pass || !Pause(++failures, pause, error)) return error;
  }
}

bool Client::Pause(int failures, Duration pause, const Status& error) const {
  const Patience& patience = settings_.patience;
  const int usual =
      patience.keeps_waiting && is_endpoint_known_ ? kPatientAttempts : kQuickAttempts;
  if (failures >= (settings_.max_attempts != 0 ? settings_.max_attempts : usual)) return false;
  const bool must_ask = patience.keeps_waiting && failures >= kQuickAttempts;
  const Duration step = must_ask || patience.is_wanted != nullptr ? Seconds(1) : pause;
  for (; pause > Duration(); pause -= step) {
    if (patience.is_wanted != nullptr && !patience.is_wanted->load()) return false;
    if (must_ask && !patience.keeps_waiting(error)) return false;
    system_.Sleep(std::min(pause, step));
  }
  return true;
}

Client::Attempt Client::TryOnce(const HttpRequest& request, const Validator& is_valid) {
  const Result<Credentials> credentials = settings_.credentials->Get();
  if (!credentials.ok()) return {.outcome = credentials.status()};
  HttpRequest authorized = request;
  authorized.ca_file =
      settings_.ca_file.empty() ? system_.Variable("SSL_CERT_FILE") : settings_.ca_file;
  authorized.is_wanted = settings_.patience.is_wanted;
  protocol().Authorize(credentials.value(), system_.UnixSeconds(), &authorized);
  Result<HttpResponse> sent = system_.Send(authorized);
  if (!sent.ok()) return {.outcome = std::move(sent)};

  HttpResponse& response = sent.value();
  const bool is_success = response.status / 100 == 2;
  const bool is_accepted = is_success && is_valid(response);
  if (is_accepted || !is_success) is_endpoint_known_ = true;
  if (is_accepted) return {.outcome = std::move(sent)};
  RemoveCredentials(credentials.value(), &response.body);
  if (is_success) {
    return {.outcome = Status(Code::kUnavailable,
                              DescribeResponse(response) + ", but the response is not a valid " +
                                  std::string(protocol().name()) +
                                  " response to this request; check the endpoint and any proxy")};
  }
  Attempt failed{.outcome = protocol().ErrorOf(request, response, credentials.value()),
                 .retry_after = RetryAfter(response),
                 .may_be_spurious = protocol().MayBeSpurious(response, credentials.value())};
  if (protocol().RejectsCredentials(response)) {
    const Result<bool> replaced = settings_.credentials->Replace(credentials.value());
    if (!replaced.ok()) {
      failed.outcome = replaced.status().WithContext(DescribeResponse(response) +
                                                     "; reloading the credentials failed");
    }
    failed.has_new_credentials = replaced.ok() && replaced.value();
  }
  return failed;
}

}  // namespace rutile::external
