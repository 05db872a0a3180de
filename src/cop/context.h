#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cop/column.h"
#include "cop/time_zone.h"

namespace rutile::cop {

// An error or a warning as MySQL's clients get it.
struct SqlError {
  int code = 0;
  std::string message = {};

  static SqlError OutOfRange(std::string_view type, std::string_view of);
  static SqlError Truncated(std::string_view type, std::string_view value);
  static SqlError WrongTime(std::string_view value);
};

// What the statement's session has set.
struct Session {
  TimeZone zone = {};
  std::uint64_t flags = 0;
  std::uint64_t sql_mode = 0;
  int division_digits = 4;  // That a quotient has more than its dividend.
  std::size_t max_warnings = 64;

  bool is_insert() const { return (flags & 1U << 3) != 0; }
  bool allows_zero_in_date() const { return (flags & 1U << 7) != 0; }
  bool forbids_zero_date() const { return (sql_mode & 1U << 24) != 0; }
  bool subtracts_signed() const { return (sql_mode & 1U << 6) != 0; }
};

// The state of one request that all its parts share. A failure is noted here and the batch is
// finished with any values, so that loops over rows have no way out; the first failure counts.
class Context {
 public:
  static constexpr std::size_t kMostTextBytes = std::size_t{256} << 20;  // Of one batch.

  explicit Context(Session session) : session_(std::move(session)) {}

  const Session& session() const { return session_; }
  // For the texts of the current batch.
  Arena& texts() { return texts_; }
  // Keeps a text that a function has made. Fails when a batch makes too many.
  Text Keep(std::string_view text);

  // Of the statement. These return nothing, for `return context.Fail(...)` in place of a value.
  std::nullopt_t Fail(SqlError error);
  // An error, a warning or nothing, as the statement wants it for values that do not fit.
  std::nullopt_t NoteLoss(SqlError error);
  // Likewise, of a value that is too large for `type`: an error and a warning have other words.
  void NoteOverflow(std::string_view type, std::string_view value);
  std::nullopt_t NoteDivisionByZero();
  void Warn(SqlError warning);
  // Of the request itself: data that cannot be read, or a limit.
  void Abort(Status status);

  bool has_failed() const { return error_ || !status_.ok(); }
  const std::optional<SqlError>& error() const { return error_; }
  const Status& status() const { return status_; }
  const std::vector<SqlError>& warnings() const { return warnings_; }
  std::int64_t warning_count() const { return warning_count_; }

 private:
  const Session session_;
  Arena texts_;
  std::optional<SqlError> error_;
  Status status_;
  std::vector<SqlError> warnings_;
  std::int64_t warning_count_ = 0;
};

}  // namespace rutile::cop
