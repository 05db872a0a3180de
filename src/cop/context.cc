#include "cop/context.h"

#include <fmt/core.h>

#include <utility>

namespace rutile::cop {
namespace {

// These are bits of Session::flags, as TiDB defines them.
constexpr std::uint64_t kIgnoreTruncate = 1U << 0;
constexpr std::uint64_t kTruncateAsWarning = 1U << 1;
constexpr std::uint64_t kDividedByZeroAsWarning = 1U << 8;
constexpr int kErTruncatedWrongValue = 1292;

std::string InQuotes(std::string_view value) {
  constexpr std::size_t kMaxShownBytes = 128;
  return std::string("'").append(value.substr(0, kMaxShownBytes)).append("'");
}

}  // namespace

SqlError SqlError::OutOfRange(std::string_view type, std::string_view expression) {
  return {.code = 1690,
          .message = std::string(type) + " value is out of range in " + InQuotes(expression)};
}

SqlError SqlError::Truncated(std::string_view type, std::string_view value) {
  return {.code = kErTruncatedWrongValue,
          .message = "Truncated incorrect " + std::string(type) + " value: " + InQuotes(value)};
}

SqlError SqlError::WrongTime(std::string_view value) {
  return {.code = kErTruncatedWrongValue,
          .message = "Incorrect datetime value: " + InQuotes(value)};
}

bool Context::CheckTime() {
  unchecked_bytes_ = 0;
  if (!has_failed() && resources_.clock.Now() > deadline_) {
    Abort(Status(Code::kDeadlineExceeded,
                 fmt::format("the coprocessor spent more than {} ms on one batch of rows; simplify "
                             "the query's expressions or LIKE patterns",
                             ToMilliseconds(resources_.max_step_time))));
  }
  return !has_failed();
}

std::nullopt_t Context::Fail(SqlError error) {
  if (!has_failed()) error_ = std::move(error);
  return std::nullopt;
}

std::nullopt_t Context::HandleTruncation(SqlError error) {
  if ((session_.flags & (kIgnoreTruncate | kTruncateAsWarning)) == 0) return Fail(std::move(error));
  if ((session_.flags & kIgnoreTruncate) == 0) Warn(std::move(error));
  return std::nullopt;
}

void Context::HandleOverflow(std::string_view type, std::string_view value) {
  const bool warns = (session_.flags & kTruncateAsWarning) != 0;
  HandleTruncation(warns ? SqlError::Truncated(type, value) : SqlError::OutOfRange(type, value));
}

std::nullopt_t Context::HandleDivisionByZero() {
  SqlError error{.code = 1365, .message = "Division by 0"};
  if ((session_.flags & kDividedByZeroAsWarning) == 0) return Fail(std::move(error));
  Warn(std::move(error));
  return std::nullopt;
}

void Context::Warn(SqlError warning) {
  ++warning_count_;
  // This covers the warning here, in the response, and in the encoded response.
  constexpr std::size_t kWarningBytes = 1024;
  if (warnings_.size() < session_.max_warnings && Reserve(kWarningBytes)) {
    warnings_.push_back(std::move(warning));
  }
}

void Context::Abort(Status status) {
  if (!has_failed()) status_ = std::move(status);
}

}  // namespace rutile::cop
