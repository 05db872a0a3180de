#pragma once

#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/status.h"

// Our code never throws, but the libraries that it calls do (std::bad_alloc, std::length_error,
// protobuf's FatalException). Inside CatchExceptions, such an exception fails only one request.
// Inside AbortOnException and everywhere else, it terminates the process.
namespace rutile {

namespace exceptions_internal {
// Records the exception that is being handled and describes it. Call it from a catch block only.
Status RecordCurrent(const char* activity) noexcept;
}  // namespace exceptions_internal

// Runs `work` and turns an exception into a kInternal status. `activity` completes the sentence
// "an exception was thrown while ...".
//
// Use it only around work whose state belongs to one request. If `work` owns the request's
// completion callback, unwinding destroys the callback, which fails the call (see IsUnwinding).
template <class Work>
Status CatchExceptions(const char* activity, Work&& work) noexcept {
  try {
    std::forward<Work>(work)();
    return {};
  } catch (...) {
    return exceptions_internal::RecordCurrent(activity);
  }
}

// Returns whether the calling destructor runs because of an exception.
inline bool IsUnwinding() noexcept { return std::uncaught_exceptions() > 0; }

// Stops the process if an exception leaves its scope, even inside CatchExceptions. It guards the
// places where a request's thread changes shared state, above all the Raft log: a replica that
// continued after half a change could diverge from the others, while a restart recovers it.
class AbortOnException {
 public:
  // `activity` is as for CatchExceptions and must outlive the guard.
  explicit AbortOnException(const char* activity) : activity_(activity) {}
  AbortOnException(const AbortOnException&) = delete;
  AbortOnException& operator=(const AbortOnException&) = delete;
  ~AbortOnException() {
    RUTILE_CHECK(std::uncaught_exceptions() <= pending_,
                 std::string("an exception was thrown while ") + activity_);
  }

 private:
  const char* const activity_;
  // The exceptions already in flight at construction.
  const int pending_ = std::uncaught_exceptions();
};

// Returns how many exceptions CatchExceptions has caught in this process. Thread-safe.
std::uint64_t CaughtExceptionCount();
// Returns and clears the description of the last caught exception. The server polls this and logs
// the result, so a flood of exceptions cannot flood the log. Thread-safe.
std::optional<std::string> TakeLastCaughtException();

}  // namespace rutile
