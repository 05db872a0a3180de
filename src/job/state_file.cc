#include "job/state_file.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/printable.h"
#include "codec/crc64.h"

namespace rutile::job {
namespace {

std::string TrailerOf(std::string_view text) {
  return fmt::format("end {:016x}\n", codec::Crc64(text));
}

}  // namespace

StateFile::StateFile(Process& process, const std::string& path)
    : path_(path),
      name_(path.substr(path.rfind('/') + 1)),
      files_(process.OpenDirectory(name_ == path ? "." : path.substr(0, path.rfind('/')))) {}

Status StateFile::Lock() {
  Result<std::unique_ptr<DirectoryLock>> lock = files_->Lock(name_ + ".lock");
  if (lock.status().code() == Code::kAlreadyExists) {
    const Result<std::string> pid = files_->ReadAll(name_ + ".lock");
    return Status(
        Code::kAlreadyExists,
        fmt::format("another command is using {}; stop process {}, or choose another --state",
                    path_, pid.ok() ? Printable(pid.value()) : "(unknown)"));
  }
  if (!lock.ok()) {
    return Status(Code::kInvalidArgument,
                  fmt::format("cannot keep the state in {}: {}; choose another --state", path_,
                              lock.status().message()));
  }
  lock_ = std::move(lock).value();
  return {};
}

Result<std::optional<std::string>> StateFile::Load() const {
  const Result<std::unique_ptr<File>> opened = files_->Open(name_);
  if (opened.status().code() == Code::kNotFound) return std::optional<std::string>();
  RUTILE_RETURN_IF_ERROR(opened.status());
  File& file = *opened.value();
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file.Size());
  // The trailer comes first, so that a large file of another kind is not read.
  const std::uint64_t text_bytes = size - std::min<std::uint64_t>(size, TrailerOf("").size());
  RUTILE_ASSIGN_OR_RETURN(const std::string trailer, file.ReadAt(text_bytes, size - text_bytes));
  if (trailer.starts_with("end ")) {
    RUTILE_ASSIGN_OR_RETURN(std::string text, file.ReadAt(0, text_bytes));
    if (trailer == TrailerOf(text)) return std::optional(std::move(text));
  }
  return Status(Code::kFailedPrecondition,
                path_ + " is damaged or is not a state file; move it away to start again");
}

Status StateFile::Save(const std::string& text) {
  return WriteFileAtomically(*files_, ".", name_, text + TrailerOf(text));
}

}  // namespace rutile::job
