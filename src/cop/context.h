#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cop/memory_budget.h"
#include "cop/types/column.h"
#include "cop/types/time_zone.h"
#include "env/env.h"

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

// What a query may use. The references outlive it.
struct Resources {
  MemoryBudget& memory;
  const Clock& clock;
  // A step usually takes a millisecond. One that takes longer than this fails the query, since it
  // blocks all other queries of its thread.
  Duration max_step_time = Seconds(20);
};

// The state of one request that all its parts share. A failure is noted here and the batch is
// finished with any values, so that loops over rows have no way out; the first failure counts.
class Context {
 public:
  Context(Session session, const Resources& resources)
      : session_(std::move(session)),
        resources_(resources),
        texts_(resources.memory),
        reserved_(resources.memory) {}

  const Session& session() const { return session_; }
  // For the texts of the current batch.
  Arena& texts() { return texts_; }
  // Keeps a string that a function has made, until the batch ends.
  Text Keep(std::string_view text) { return texts_.Keep(text); }

  // A refusal by the budget fails the request.
  MemoryBudget& memory() const { return resources_.memory; }
  // Reserves memory for as long as the context lives. Returns false if the budget refuses.
  bool Reserve(std::size_t bytes) { return reserved_.Grow(bytes); }

  // Starts the time of a step.
  void BeginStep() { deadline_ = resources_.clock.Now() + resources_.max_step_time; }
  // Fails the request if the step has taken too long. Returns whether it may continue.
  bool CheckTime();
  // Does the same in a loop: it reads the clock only when enough `bytes` have been processed.
  bool CheckTimeAfter(std::size_t bytes) {
    constexpr std::size_t kBytesBetweenChecks = std::size_t{1} << 20;
    unchecked_bytes_ += bytes;
    return unchecked_bytes_ < kBytesBetweenChecks ? !has_failed() : CheckTime();
  }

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

  bool has_failed() const { return error_ || !status_.ok() || memory().has_failed(); }
  const std::optional<SqlError>& error() const { return error_; }
  Status status() const { return memory().has_failed() ? memory().status() : status_; }
  const std::vector<SqlError>& warnings() const { return warnings_; }
  std::int64_t warning_count() const { return warning_count_; }

 private:
  const Session session_;
  const Resources resources_;
  Arena texts_;
  Reservation reserved_;
  Instant deadline_ = {};
  std::size_t unchecked_bytes_ = 0;
  std::optional<SqlError> error_;
  Status status_;
  std::vector<SqlError> warnings_;
  std::int64_t warning_count_ = 0;
};

}  // namespace rutile::cop
