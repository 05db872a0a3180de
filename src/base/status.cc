#include "base/status.h"

namespace rutile {

std::string_view ToString(Code code) {
  switch (code) {
    case Code::kOk: return "OK";
    case Code::kInvalidArgument: return "InvalidArgument";
    case Code::kNotFound: return "NotFound";
    case Code::kUnavailable: return "Unavailable";
    case Code::kIoError: return "IoError";
    case Code::kCorruption: return "Corruption";
    case Code::kAlreadyExists: return "AlreadyExists";
    case Code::kFailedPrecondition: return "FailedPrecondition";
    case Code::kResourceExhausted: return "ResourceExhausted";
    case Code::kUnimplemented: return "Unimplemented";
    case Code::kDeadlineExceeded: return "DeadlineExceeded";
    case Code::kOutOfRange: return "OutOfRange";
    case Code::kInternal: return "Internal";
  }
  RUTILE_UNREACHABLE();  // No default case above: -Wswitch keeps the list complete.
}

std::string_view ToString(Reason reason) {
  switch (reason) {
    case Reason::kNone: return "";
    case Reason::kAccessDenied: return "access_denied";
    case Reason::kOtherCluster: return "other_cluster";
    case Reason::kNotLeader: return "not_leader";
    case Reason::kInterrupted: return "interrupted";
    case Reason::kNeedsRutile: return "needs_rutile";
    case Reason::kUnreachable: return "unreachable";
    case Reason::kHungUp: return "hung_up";
    case Reason::kDiskFull: return "disk_full";
    case Reason::kStorageForbidden: return "storage_forbidden";
    case Reason::kBelowSafePoint: return "below_safe_point";
    case Reason::kUnsupportedByTikv: return "unsupported_by_tikv";
    case Reason::kOldClusterVersion: return "old_cluster_version";
    case Reason::kValueTooLarge: return "value_too_large";
    case Reason::kEntryTooLarge: return "entry_too_large";
  }
  return "";
}

Reason ParseReason(std::string_view name) {
  for (std::uint8_t number = 1;; ++number) {
    const auto reason = static_cast<Reason>(number);
    if (ToString(reason).empty()) return Reason::kNone;
    if (ToString(reason) == name) return reason;
  }
}

Status::Status(Code code, std::string_view message) : Status(code, Reason::kNone, message) {}

Status::Status(Code code, Reason reason, std::string_view message)
    : rep_(new Rep{code, reason, std::string(message)}) {
  RUTILE_CHECK(code != Code::kOk);
}

void Status::Deleter::operator()(Rep* rep) const noexcept { delete rep; }

Status::Rep* Status::Copy(const Rep& rep) { return new Rep(rep); }

std::string Status::ToString() const {
  if (ok()) return "OK";
  return std::string(rutile::ToString(rep_->code)) + ": " + rep_->message;
}

Status Status::WithContext(std::string_view context) && {
  if (rep_) rep_->message.insert(0, std::string(context) + ": ");
  return std::move(*this);
}

Status Status::WithMessage(std::string_view message) const { return {code(), reason(), message}; }

void internal::DieOnMissingValue(const Status& error) noexcept {
  CheckFailed("result.ok()", __FILE__, __LINE__, error.ToString());
}

}  // namespace rutile
