#include "cop/context.h"

#include <fmt/core.h>

#include <utility>

#include "base/utf8.h"

namespace rutile::cop {
namespace {

// These are bits of Session::flags, as TiDB defines them.
constexpr std::uint64_t kIgnoreTruncate = 1U << 0;
constexpr std::uint64_t kTruncateAsWarning = 1U << 1;
constexpr std::uint64_t kDividedByZeroAsWarning = 1U << 8;
constexpr int kErTruncatedWrongValue = 1292;

std::string InQuotes(std::string_view value) {
  constexpr std::size_t kMaxShownCharacters = 128;
  return fmt::format("'{}'", FirstCharacters(value, kMaxShownCharacters));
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

SqlError SqlError::DataTruncated() { return {.code = 1265, .message = "Data Truncated"}; }

SqlError SqlError::WrongTime(std::string_view value) {
  return {.code = kErTruncatedWrongValue,
          .message = "Incorrect datetime value: " + InQuotes(value)};
}

bool Session::fails_on_truncation() const {
  return (flags & (kIgnoreTruncate | kTruncateAsWarning)) == 0;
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
  if (session_.fails_on_truncation()) return Fail(std::move(error));
  if ((session_.flags & kIgnoreTruncate) == 0) Warn(std::move(error));
  return std::nullopt;
}

void Context::HandleOverflow(SqlError error, SqlError warning) {
  const bool warns = (session_.flags & kTruncateAsWarning) != 0;
  HandleTruncation(std::move(warns ? warning : error));
}

std::nullopt_t Context::HandleInvalidTime(SqlError error) {
  if (session_.is_write() && session_.has_strict_mode()) return Fail(std::move(error));
  Warn(std::move(error));
  return std::nullopt;
}

std::nullopt_t Context::HandleDivisionByZero() {
  if (session_.is_write() && !session_.reports_division_by_zero()) return std::nullopt;
  SqlError error{.code = 1365, .message = "Division by 0"};
  if (session_.is_write() && session_.has_strict_mode() &&
      (session_.flags & kDividedByZeroAsWarning) == 0) {
    return Fail(std::move(error));
  }
  Warn(std::move(error));
  return std::nullopt;
}

std::nullopt_t Context::HandlePacketOverflow(std::string_view function) {
  SqlError error{
      .code = 1301,
      .message = fmt::format("Result of {}() was larger than max_allowed_packet ({}) - truncated",
                             function, kMaxAllowedPacket)};
  if ((session_.flags & (kIgnoreTruncate | kTruncateAsWarning)) == 0) return Fail(std::move(error));
  Warn(std::move(error));
  return std::nullopt;
}

void Context::Warn(SqlError warning) {
  ++warning_count_;
  // This covers the warning here, in the response, and in the encoded response.
  const std::size_t bytes = 512 + 3 * warning.message.size();
  if (warnings_.size() < session_.max_warnings && Reserve(bytes)) {
    warnings_.push_back(std::move(warning));
  }
}

void Context::Abort(Status status) {
  if (!has_failed()) status_ = std::move(status);
}

}  // namespace rutile::cop
