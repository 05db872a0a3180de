#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "cop/memory_budget.h"
#include "cop/types/column.h"
#include "cop/types/time_zone.h"
#include "env/env.h"

namespace rutile::cop {

// A MySQL error or warning, as the SQL client receives it.
struct SqlError {
  int code = 0;
  std::string message = {};

  static SqlError OutOfRange(std::string_view type, std::string_view expression);
  static SqlError Truncated(std::string_view type, std::string_view value);
  static SqlError DataTruncated();
  static SqlError WrongTime(std::string_view value);
};

// The limit on the results of some functions. TiDB does not send the session's max_allowed_packet,
// so this is that variable's default.
inline constexpr std::size_t kMaxAllowedPacket = std::size_t{64} << 20;

// The SQL session settings that TiDB sends with a DAG request.
struct Session {
  TimeZone zone = {};
  std::uint64_t flags = 0;     // The statement's flags, from tipb::DAGRequest.
  std::uint64_t sql_mode = 0;  // The protocol has this field, but TiDB leaves it empty.
  // The number of fractional digits that a quotient has in addition to those of its dividend.
  int div_precision_increment = 4;
  std::size_t max_warnings = 64;

  // Returns whether a negative real becomes zero as an unsigned integer, as it does in INSERT and
  // LOAD DATA. Otherwise it wraps around.
  bool clamps_negative_to_unsigned() const { return (flags & (1U << 3 | 1U << 10)) != 0; }
  // Returns whether the statement is an INSERT, an UPDATE or a DELETE.
  bool is_write() const { return (flags & (1U << 3 | 1U << 4)) != 0; }
  bool fails_on_truncation() const;
  bool has_strict_mode() const { return (sql_mode & (1U << 21 | 1U << 22)) != 0; }
  bool reports_division_by_zero() const { return (sql_mode & 1U << 26) != 0; }
  bool forbids_zero_in_date() const { return (sql_mode & 1U << 23) != 0; }
  bool forbids_zero_date() const { return (sql_mode & 1U << 24) != 0; }
  // Like TiKV, this reads the mode INVALID_DATES. TiDB reads ALLOW_INVALID_DATES.
  bool allows_invalid_dates() const { return (sql_mode & 1U << 25) != 0; }
};

// The memory and time that a query may use. `memory` and `clock` must outlive the query.
struct Resources {
  MemoryBudget& memory;
  const Clock& clock;
  // A step usually takes a millisecond. One that takes longer than this fails the query, since it
  // blocks all other queries of its thread.
  Duration max_step_time = Seconds(20);
  // Seeds the random numbers of functions such as UUID. No two queries should have the same.
  std::uint64_t seed = 0;
};

// The evaluation state that all executors and expressions of one request share, like TiKV's
// EvalContext: the session settings, the string arena, the warnings and the first error.
//
// An error is recorded here instead of being returned. The current batch is then finished with
// arbitrary values, so loops over rows need no error path. Only the first error is kept.
//
// Not thread-safe: one thread runs a query at a time.
class Context {
 public:
  Context(Session session, const Resources& resources)
      : session_(std::move(session)),
        resources_(resources),
        arena_(resources.memory),
        reserved_(resources.memory),
        random_(resources.seed) {}

  const Session& session() const { return session_; }
  // Returns the arena for the strings of the current batch.
  Arena& arena() { return arena_; }
  // Copies a string that a function has computed. The copy is valid until the batch ends.
  StringRef CopyString(std::string_view text) { return arena_.CopyString(text); }

  // Returns the node's wall clock time, in milliseconds since the Unix epoch.
  std::uint64_t WallMillis() const {
    is_deterministic_ = false;
    return resources_.clock.WallMillis();
  }
  Random& random() {
    is_deterministic_ = false;
    return random_;
  }
  // Returns whether nothing has used the wall clock or random numbers so far.
  bool is_deterministic() const { return is_deterministic_; }

  // A reservation that the budget rejects fails the request.
  MemoryBudget& memory() const { return resources_.memory; }
  // Reserves memory for as long as the context lives. Returns false if the budget rejects it.
  bool Reserve(std::size_t bytes) { return reserved_.Grow(bytes); }

  // Starts the time limit of a step.
  void BeginStep() { deadline_ = resources_.clock.Now() + resources_.max_step_time; }
  // Fails the request if the step has taken too long. Returns whether it may continue.
  bool CheckTime();
  // Like CheckTime(), for use in loops: it reads the clock only after enough `bytes` have been
  // processed.
  bool CheckTimeAfter(std::size_t bytes) {
    constexpr std::size_t kBytesBetweenChecks = std::size_t{1} << 20;
    unchecked_bytes_ += bytes;
    return unchecked_bytes_ < kBytesBetweenChecks ? !has_failed() : CheckTime();
  }

  // Fails the statement with a SQL error. This and similar methods return nullopt, so that a
  // function can write `return context.Fail(...)` in place of a value.
  std::nullopt_t Fail(SqlError error);
  // Reports a truncated value as an error, as a warning or not at all, depending on the statement's
  // flags.
  std::nullopt_t HandleTruncation(SqlError error);
  // Like HandleTruncation(), for an overflow whose error and warning differ.
  void HandleOverflow(SqlError error, SqlError warning);
  // These two functions warn in a read. In a write they follow the SQL mode, as TiKV does. Since
  // TiDB sends none, an invalid time is a warning there too, and a division by zero is silent.
  std::nullopt_t HandleInvalidTime(SqlError error);
  std::nullopt_t HandleDivisionByZero();
  // Reports that a result of `function` exceeds kMaxAllowedPacket. That is an error only where a
  // truncation is one, and a warning otherwise.
  std::nullopt_t HandlePacketOverflow(std::string_view function);
  void Warn(SqlError warning);
  // Fails the request for a reason that is not a SQL error, such as corrupt data or a limit.
  void Abort(Status status);

  bool has_failed() const { return error_ || !status_.ok() || memory().has_failed(); }
  const std::optional<SqlError>& error() const { return error_; }
  Status status() const { return memory().has_failed() ? memory().status() : status_; }
  const std::vector<SqlError>& warnings() const { return warnings_; }
  std::int64_t warning_count() const { return warning_count_; }

 private:
  const Session session_;
  const Resources resources_;
  Arena arena_;
  Reservation reserved_;
  SeededRandom random_;
  mutable bool is_deterministic_ = true;
  Instant deadline_ = {};
  std::size_t unchecked_bytes_ = 0;  // The bytes processed since the clock was last read.
  std::optional<SqlError> error_;
  Status status_;
  std::vector<SqlError> warnings_;  // Holds at most `max_warnings`.
  std::int64_t warning_count_ = 0;  // Also counts the warnings that were dropped.
};

}  // namespace rutile::cop
