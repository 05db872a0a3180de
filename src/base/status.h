#pragma once

#include <cstdint>
#include <memory>
#include <new>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>  // Programs that use the installed header may rely on it.

#include "base/check.h"

namespace rutile {

// Classifies a failure by what the caller can do about it. Keep the list short: a distinction that
// no caller branches on belongs in the message.
enum class Code : std::uint8_t {
  kOk,
  kInvalidArgument,  // The request can never succeed. Do not retry.
  kNotFound,
  kUnavailable,         // The request cannot be served now or here. Retry, perhaps elsewhere.
  kIoError,             // The disk or the network failed. The caller's state is unchanged.
  kCorruption,          // Stored data is corrupt. Do not retry; repair from another replica.
  kAlreadyExists,       // The file, lock or listening port to be created already exists.
  kFailedPrecondition,  // The system's state forbids the request. An operator must act.
  kResourceExhausted,   // A quota, the disk or a queue is full. Retry later.
  kUnimplemented,       // This build does not support the call.
  kDeadlineExceeded,    // The request timed out, and its outcome is unknown.
  kOutOfRange,          // The requested data is no longer or not yet available. Ask again.
  kInternal,            // An invariant is broken. This is a bug; report it.
};

std::string_view ToString(Code code);

// The cause of a failure, for callers that must tell it from other failures with the same code. No
// code may search a message instead: messages are for people, and can be reworded. A reason
// survives added context and RPC.
enum class Reason : std::uint8_t {
  kNone,
  kAccessDenied,       // The caller is unknown or lacks a right.
  kOtherCluster,       // The node belongs to another cluster than the request names.
  kNotLeader,          // The member of placement does not lead, and has not executed the call.
  kInterrupted,        // A signal has asked the job to end.
  kNeedsRutile,        // The endpoint is TiKV's PD, which lacks the call.
  kUnreachable,        // Nothing listens at the address, or its host does not respond.
  kHungUp,             // The other side has closed or reset the connection, or TLS has failed.
  kDiskFull,           // The store's disk has no room for an import.
  kStorageForbidden,   // The node's policy forbids the access to external storage.
  kBelowSafePoint,     // GC may have removed the versions that the request needs.
  kUnsupportedByTikv,  // TiKV, in its version or configuration, cannot serve the request.
  kOldClusterVersion,  // The feature needs a later cluster version.
  kValueTooLarge,      // A value exceeds the setting max-value-bytes.
  kEntryTooLarge,      // A write exceeds the setting max-entry-bytes.
};

// Returns the name under which a reason is sent, such as "access_denied". Names never change.
std::string_view ToString(Reason reason);
// Returns kNone for an unknown name, which a later release may send.
Reason ParseReason(std::string_view name);

// The outcome of an operation that returns no value. It is one pointer wide, and OK never
// allocates.
//
// Copyable and movable. A moved-from Status is OK.
class [[nodiscard]] Status {
 public:
  Status() noexcept = default;
  Status(Code code, std::string_view message);
  Status(Code code, Reason reason, std::string_view message);

  Status(const Status& other) : rep_(other.rep_ ? Copy(*other.rep_) : nullptr) {}
  Status& operator=(const Status& other) { return *this = Status(other); }
  Status(Status&&) noexcept = default;
  Status& operator=(Status&&) noexcept = default;
  ~Status() = default;

  bool ok() const noexcept { return rep_ == nullptr; }
  Code code() const noexcept { return rep_ ? rep_->code : Code::kOk; }
  Reason reason() const noexcept { return rep_ ? rep_->reason : Reason::kNone; }
  std::string_view message() const noexcept { return rep_ ? rep_->message : std::string_view(); }

  // Returns "OK", or a string such as "IoError: pread 000042.log: Input/output error".
  std::string ToString() const;

  // Returns the same failure with `context` prepended to the message. OK is returned unchanged.
  Status WithContext(std::string_view context) &&;
  // Returns a failure with the same code and reason, and another message. REQUIRES: !ok().
  Status WithMessage(std::string_view message) const;

 private:
  struct Rep {
    Code code;
    Reason reason;
    std::string message;
  };
  // Errors are rare, so copying and deleting one is not inlined into each user of a Status.
  struct Deleter {
    void operator()(Rep* rep) const noexcept;
  };
  static Rep* Copy(const Rep& rep);

  std::unique_ptr<Rep, Deleter> rep_;  // Null means OK.
};

namespace internal {

// Aborts because the value of a Result that holds `error` was accessed.
[[noreturn]] void DieOnMissingValue(const Status& error) noexcept;

}  // namespace internal

// Holds either a T or the error that explains why there is none, like absl::StatusOr.
//
// It is a plain union, because a std::variant for each of the hundreds of value types is expensive
// to compile.
template <class T>
class [[nodiscard]] Result {
 public:
  // NOLINTNEXTLINE(google-explicit-constructor): implicit, so that `return value;` works.
  Result(T value) : value_(std::move(value)), ok_(true) {}
  // NOLINTNEXTLINE(google-explicit-constructor): implicit, so that `return status;` works.
  Result(Status error) : error_(std::move(error)), ok_(false) {
    RUTILE_CHECK(!error_.ok(), "a Result without a value needs an error");
  }

  Result(const Result& other)
    requires std::is_copy_constructible_v<T>
      : ok_(other.ok_) {
    ConstructFrom(other);
  }
  Result(Result&& other) noexcept : ok_(other.ok_) { ConstructFrom(std::move(other)); }
  Result& operator=(Result other) noexcept {
    Destroy();
    ok_ = other.ok_;
    ConstructFrom(std::move(other));
    return *this;
  }
  ~Result() { Destroy(); }

  bool ok() const noexcept { return ok_; }
  Status status() const { return ok_ ? Status() : error_; }

  // These abort unless ok().
  const T& value() const& {
    if (!ok_) internal::DieOnMissingValue(error_);
    return value_;
  }
  T& value() & {
    if (!ok_) internal::DieOnMissingValue(error_);
    return value_;
  }
  T&& value() && { return std::move(value()); }

 private:
  template <class Other>
  void ConstructFrom(Other&& other) {
    if (ok_) {
      new (&value_) T(std::forward<Other>(other).value_);
    } else {
      new (&error_) Status(std::forward<Other>(other).error_);
    }
  }
  void Destroy() noexcept {
    if (ok_) {
      value_.~T();
    } else {
      error_.~Status();
    }
  }

  union {
    std::remove_const_t<T> value_;  // It is the active member if and only if `ok_` is set.
    Status error_;
  };
  bool ok_;
};

}  // namespace rutile

#define RUTILE_CONCAT_INNER(a, b) a##b
#define RUTILE_CONCAT(a, b) RUTILE_CONCAT_INNER(a, b)

#define RUTILE_RETURN_IF_ERROR(expression)                                               \
  do {                                                                                   \
    if (::rutile::Status rutile_status = (expression); !rutile_status.ok()) [[unlikely]] \
      return rutile_status;                                                              \
  } while (false)

// Evaluates an expression of type Result<T>, and returns its error or assigns its value:
//
//   RUTILE_ASSIGN_OR_RETURN(Bytes block, file->Read(offset, size));
#define RUTILE_ASSIGN_OR_RETURN(declaration, expression) \
  RUTILE_ASSIGN_OR_RETURN_INNER(RUTILE_CONCAT(rutile_result_, __LINE__), declaration, expression)
#define RUTILE_ASSIGN_OR_RETURN_INNER(result, declaration, expression) \
  auto result = (expression);                                          \
  if (!result.ok()) [[unlikely]]                                       \
    return result.status();                                            \
  declaration = std::move(result).value()
