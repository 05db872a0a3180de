#include "base/exceptions.h"

#include "base/mutex.h"

namespace rutile {
namespace {

struct CaughtExceptions {
  Mutex mutex;
  std::uint64_t count GUARDED_BY(mutex) = 0;
  std::optional<std::string> last GUARDED_BY(mutex);
};

CaughtExceptions& Caught() {
  static CaughtExceptions caught;
  return caught;
}

std::string DescribeCurrentException() {
  try {
    throw;
  } catch (const std::exception& exception) {
    return exception.what();
  } catch (...) {
    return "unknown type";
  }
}

}  // namespace

// If even these few bytes cannot be allocated, the process ends.
Status exceptions_internal::RecordCurrent(const char* activity) noexcept {
  const std::string text =
      std::string("an exception was thrown while ") + activity + ": " + DescribeCurrentException();
  CaughtExceptions& caught = Caught();
  MutexLock lock(caught.mutex);
  ++caught.count;
  caught.last = text;
  return Status(Code::kInternal, text);
}

std::uint64_t CaughtExceptionCount() {
  CaughtExceptions& caught = Caught();
  MutexLock lock(caught.mutex);
  return caught.count;
}

std::optional<std::string> TakeLastCaughtException() {
  CaughtExceptions& caught = Caught();
  MutexLock lock(caught.mutex);
  return std::exchange(caught.last, std::nullopt);
}

}  // namespace rutile
