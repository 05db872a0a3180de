#include "transfer/copy/fingerprint_files.h"

#include <utility>

namespace rutile::copy {

FingerprintFiles::FingerprintFiles(job::Process& process, const std::string& state_path)
    : table_(process, state_path + ".pairs"),
      log_name_(state_path.substr(state_path.rfind('/') + 1) + ".pairs-log") {}

Result<std::optional<Fingerprints>> FingerprintFiles::Load() const {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> table, table_.Load());
  std::optional<Fingerprints> loaded = table ? Fingerprints::Decode(*table) : std::nullopt;
  if (!loaded || !table_.directory().Exists(log_name_)) return loaded;
  RUTILE_ASSIGN_OR_RETURN(const std::string log, table_.directory().ReadAll(log_name_));
  loaded->Replay(log);
  return loaded;
}

Status FingerprintFiles::BeginRun(const Fingerprints* earlier) {
  if (earlier != nullptr) earlier_.emplace(*earlier).AllowAbsence();
  RUTILE_RETURN_IF_ERROR(table_.Save(earlier_ ? earlier_->Encode() : ""));
  RUTILE_ASSIGN_OR_RETURN(log_, table_.directory().Create(log_name_));
  return table_.directory().SyncDirectory(".");
}

Status FingerprintFiles::Record(std::span<const std::uint64_t> fingerprints, bool will_write) {
  std::string record;
  std::uint64_t offset = 0;
  {
    MutexLock lock(mutex_);
    copied_.Add(fingerprints);
    if (!earlier_) return {};  // Load() ignores a log without a table.
    record = copied_.EncodeForLog(fingerprints);
    offset = std::exchange(log_bytes_, log_bytes_ + record.size());
  }
  RUTILE_RETURN_IF_ERROR(log_->WriteAt(offset, record));
  return will_write ? log_->Sync() : Status();
}

Status FingerprintFiles::EndRun(bool has_read_all_keys, bool knows_ttls) {
  std::string table;
  {
    MutexLock lock(mutex_);
    if (!knows_ttls) copied_.AllowAbsence();
    if (!has_read_all_keys && earlier_) copied_.Add(*earlier_);
    if (has_read_all_keys || earlier_) table = copied_.Encode();
  }
  RUTILE_RETURN_IF_ERROR(table_.Save(table));
  log_ = nullptr;
  return table_.directory().Remove(log_name_);
}

}  // namespace rutile::copy
