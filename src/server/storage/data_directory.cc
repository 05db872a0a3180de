#include "server/storage/data_directory.h"

#include "server/sizing.h"
#include "server/storage/foreign_data.h"

namespace rutile::server {
namespace {

constexpr const char* kEngineDirectory = "kv";

}  // namespace

Status DataDirectory::Lock() {
  // Other databases have a file named LOCK too.
  RUTILE_RETURN_IF_ERROR(CheckNoForeignData(files_, path()));
  RUTILE_RETURN_IF_ERROR(files_.CreateDirectories("."));
  RUTILE_ASSIGN_OR_RETURN(lock_, files_.Lock("LOCK"));
  return {};
}

Status DataDirectory::OpenEncryption(const std::string& key_file) {
  RUTILE_ASSIGN_OR_RETURN(encryption_, DataEncryption::OpenOrCreate(files_, key_file));
  if (encryption_ == nullptr) return {};
  return encryption_->RepairIngestedSsts(kEngineDirectory, logger_);
}

std::string DataDirectory::engine_path() const { return path() + "/" + kEngineDirectory; }

void DataDirectory::CheckEncryption(const std::string& node_name,
                                    const placement::Placement& placement,
                                    ProblemRegistry& problems) {
  if (encryption_ == nullptr) return ReportMissingEncryption(placement, problems);
  encryption_->CheckKeys(node_name, logger_, problems);
}

void DataDirectory::WatchDeletedFiles(const ServerOptions& options, const std::string& node_name) {
  deleted_files_.emplace(path(), options.log.directory, LogStreamsFor(options), node_name);
}

void DataDirectory::CheckDeletedFiles(Instant now, ProblemRegistry& problems) {
  deleted_files_->Check(now, problems, logger_);
}

}  // namespace rutile::server
