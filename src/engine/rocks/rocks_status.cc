#include "engine/rocks/rocks_status.h"

#include <rocksdb/io_status.h>
#include <rocksdb/status.h>

#include <cerrno>
#include <cstring>
#include <string>

namespace rutile::engine {
namespace {

Code CodeOf(const rocksdb::Status& status) {
  if (status.IsCorruption()) return Code::kCorruption;
  if (status.IsIOError() || status.IsIOFenced()) return Code::kIoError;
  if (status.IsInvalidArgument() || status.IsNotSupported()) return Code::kFailedPrecondition;
  if (status.IsNotFound() || status.IsPathNotFound()) return Code::kNotFound;
  if (status.IsShutdownInProgress() || status.IsBusy() || status.IsTryAgain()) {
    return Code::kUnavailable;
  }
  if (status.IsIncomplete()) return Code::kDeadlineExceeded;  // See Bounds::max_skipped.
  return Code::kInternal;
}

// RocksDB exposes an errno that it does not recognize only as text in the message.
bool HasCause(const rocksdb::Status& status, int error) {
  return status.IsIOError() && status.ToString().ends_with(std::strerror(error));
}

bool IsQuotaExceeded(const rocksdb::Status& status) { return HasCause(status, EDQUOT); }

bool IsOutOfDescriptorsOrMemory(const rocksdb::Status& status) {
  return HasCause(status, EMFILE) || HasCause(status, ENFILE) || HasCause(status, ENOMEM);
}

}  // namespace

Status FromRocks(const rocksdb::Status& status, std::string_view directory) {
  if (status.ok()) return {};
  const std::string where(directory);
  if (status.IsNoSpace() && IsOutOfDescriptorsOrMemory(status)) {
    return Status(Code::kResourceExhausted,
                  "RocksDB in " + where +
                      " ran out of file descriptors or memory: raise the limits of this process (" +
                      status.ToString() + ")");
  }
  if (status.IsNoSpace() || IsQuotaExceeded(status)) {
    return Status(Code::kResourceExhausted,
                  "no space left on the disk of " + where +
                      ": free some space or enlarge the disk, then start the node again (" +
                      status.ToString() + ")");
  }
  return Status(CodeOf(status), "RocksDB in " + where + ": " + status.ToString());
}

bool IsResourceExhausted(const rocksdb::Status& status) {
  return status.IsNoSpace() || IsQuotaExceeded(status) || IsOutOfDescriptorsOrMemory(status);
}

bool IsDamage(const rocksdb::Status& status) {
  if (status.ok()) return false;
  return status.IsCorruption() || status.IsPathNotFound() || HasCause(status, EIO);
}

rocksdb::IOStatus AsNoSpace(rocksdb::IOStatus status) {
  if (status.IsNoSpace() || !IsResourceExhausted(status)) return status;
  return rocksdb::IOStatus::NoSpace(status.ToString());
}

}  // namespace rutile::engine
