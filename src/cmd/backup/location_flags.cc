#include "cmd/backup/location_flags.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <atomic>
#include <filesystem>
#include <optional>
#include <utility>

#include "external_storage/open_bucket.h"
#include "server/storage/data_encryption.h"

namespace rutile::cmd {
namespace {

// Waits for a bucket until the job is interrupted, and says why twice a minute.
external::Patience PatienceOfJob(job::ProgressLine& progress) {
  const auto next_note = std::make_shared<std::atomic<Instant>>();
  return {.keeps_waiting = [&progress, next_note](const Status& error) {
    const job::Process& process = job::ThisProcess();
    Instant due = *next_note;
    if (process.Now() >= due &&
        next_note->compare_exchange_strong(due, process.Now() + Seconds(30))) {
      progress.PrintNote(
          fmt::format("warning: {}; retrying for up to five minutes", error.message()));
    }
    return process.CheckStop().ok();
  }};
}

void AddBucketOptions(CLI::App& command, external::Options& options) {
  command.add_option(
      "--s3-endpoint,--storage-endpoint", options.endpoint,
      "URL of the bucket's server (default: the cloud's own; for S3, AWS_ENDPOINT_URL_S3, "
      "AWS_ENDPOINT_URL or the profile's endpoint comes first)");
  command.add_option("--s3-region", options.region,
                     "AWS region of the bucket (default: AWS_REGION, AWS_DEFAULT_REGION, the "
                     "profile's region, or us-east-1)");
  command.add_option("--s3-profile", options.profile,
                     "Profile in the AWS config and credentials files (default: AWS_PROFILE)");
  command
      .add_option_function<std::string>(
          "--s3-role,--storage-role",
          [&options](const std::string& name) { options.role = external::RolesByName().at(name); },
          "Use temporary credentials from this kind of IAM role (default: none)")
      ->check(CLI::IsMember(external::RolesByName()));
}

bool NamesBucket(const std::string& location) { return location.find("://") != std::string::npos; }

}  // namespace

void LocationFlags::AddTo(CLI::App& command) {
  AddBucketOptions(command, bucket);
  command
      .add_option("--encryption-key-file", encryption_key_file,
                  "File with the keys of an encrypted location, one per line; new files are "
                  "encrypted with the first")
      ->envname("RUTILE_BACKUP_KEY_FILE");
}

std::string LocationFlags::Normalized() const {
  if (NamesBucket(path)) return path;
  std::error_code ignored;
  return std::filesystem::absolute(path + "/", ignored).lexically_normal().parent_path();
}

Result<std::unique_ptr<backup::Repository>> LocationFlags::Open(job::ProgressLine* progress) const {
  external::Options options = bucket;
  if (progress != nullptr) options.patience = PatienceOfJob(*progress);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<external::Storage> storage,
                          NamesBucket(path) ? external::OpenBucket(path, options)
                                            : external::NewLocalStorage(Normalized()));
  std::optional<backup::Cipher> cipher;
  if (!encryption_key_file.empty()) {
    RUTILE_ASSIGN_OR_RETURN(crypto::MasterKeys keys, server::ReadMasterKeys(encryption_key_file));
    cipher.emplace(std::move(keys));
  }
  return std::make_unique<backup::Repository>(std::move(storage), std::move(cipher));
}

}  // namespace rutile::cmd
