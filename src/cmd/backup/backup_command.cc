// `rutile backup`: docs/operations/backup.md.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <map>
#include <memory>

#include "backup/create.h"
#include "backup/log_backup.h"
#include "backup/progress_records.h"
#include "backup/ranges.h"
#include "backup/repository/prune.h"
#include "backup/repository/verify.h"
#include "backup/restore.h"
#include "backup/s3/storage.h"
#include "cmd/backup/backup_text.h"
#include "cmd/backup/log_backup_loop.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/text.h"
#include "server/storage/data_encryption.h"

namespace rutile::cmd {
namespace {

// Of all `rutile backup` commands; each uses some.
struct BackupFlags {
  ClientFlags client = {.timeout_ms = 60'000};
  std::string location = {};
  backup::s3::Options s3 = {};
  std::size_t jobs = 0;
  double mib_a_second = 0;
  std::string keys = "all";
  backup::CreateOptions create = {};
  backup::RestoreOptions restore = {};
  std::string at = {};
  std::string before = {};
  std::string format = "text";
  std::optional<std::uint64_t> id = {};
  backup::PruneOptions prune = {};
  std::string encryption_key_file = {};
  bool quick_check = false;
  bool allow_empty = false;
  std::uint32_t every_seconds = 60;
  bool once = false;
  bool end = false;
  bool as_json = false;
};

// What a command works with.
struct BackupJob {
  const BackupFlags& flags;
  backup::Repository& repository;
  ProgressLine& progress;
  backup::WorkOptions work = {};
  std::unique_ptr<backup::Cluster> cluster = {};

  Status Connect() {
    RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags.client));
    RUTILE_ASSIGN_OR_RETURN(cluster, backup::Cluster::Open(flags.client.ToOptions()));
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, cluster->Addresses());
    if (flags.jobs == 0) work.threads = std::clamp<std::size_t>(2 * nodes.size(), 4, 32);
    return {};
  }
  void Say(const std::string& line) const {
    progress.Clear();
    PrintLine(line);
  }
};

Result<std::unique_ptr<backup::Storage>> OpenStorage(const BackupFlags& flags) {
  if (flags.location.starts_with("s3://")) return backup::s3::OpenBucket(flags.location, flags.s3);
  if (flags.location.find("://") != std::string::npos) {
    return Status(Code::kInvalidArgument,
                  flags.location + ": want a folder, or s3://BUCKET/PREFIX");
  }
  // The archive is known to the cluster by it, from wherever the command is run.
  std::error_code ignored;
  const std::filesystem::path folder = std::filesystem::absolute(flags.location + "/", ignored);
  return backup::NewFolderStorage(folder.lexically_normal().parent_path());
}

Result<std::vector<BackupRange>> ScopeOf(const BackupJob& job) {
  const std::string& name = job.flags.client.keyspace;
  RUTILE_ASSIGN_OR_RETURN(const std::vector<BackupKeyspace> keyspaces, job.cluster->Keyspaces());
  const auto keyspace = std::ranges::find(keyspaces, name, &BackupKeyspace::name);
  if (!name.empty() && keyspace == keyspaces.end()) {
    return Status(Code::kInvalidArgument, "--keyspace " + name + ": the cluster has no such one");
  }
  std::vector<BackupRange> scope;
  for (const codec::KeyMode mode : {codec::KeyMode::kRaw, codec::KeyMode::kTransactional}) {
    const bool is_raw = mode == codec::KeyMode::kRaw;
    if (job.flags.keys == (is_raw ? "txn" : "raw")) continue;
    std::string prefix = keyspaces.empty() ? "" : codec::ModeBegin(mode);
    if (!name.empty()) prefix = codec::KeyspacePrefix(mode, keyspace->id());
    scope.push_back(backup::RangeOf(is_raw, KeyRange::WithPrefix(prefix)));
  }
  return scope;
}

backup::CheckDepth CheckDepthOf(const BackupFlags& flags) {
  return flags.quick_check ? backup::CheckDepth::kPresence : backup::CheckDepth::kChecksum;
}

Status CreateBackup(BackupJob& job) {
  RUTILE_RETURN_IF_ERROR(job.Connect());
  backup::CreateOptions options = job.flags.create;
  RUTILE_ASSIGN_OR_RETURN(options.scope, ScopeOf(job));
  // A new cluster may be empty, but a filter that matches nothing is probably a mistake.
  options.allows_empty =
      job.flags.allow_empty || (job.flags.keys == "all" && job.flags.client.keyspace.empty());
  options.check = CheckDepthOf(job.flags);
  options.patience = Milliseconds(job.flags.client.timeout_ms);
  options.work = job.work;
  RUTILE_ASSIGN_OR_RETURN(const BackupManifest made,
                          backup::Create(*job.cluster, job.repository, options));
  job.Say(fmt::format("backup {} of {}: {}", made.timestamp(), backup::TimeOf(made.timestamp()),
                      SizeOf(made)));
  const Status recorded =
      backup::RecordBackup(*job.cluster, job.repository.storage().location(), made.timestamp());
  if (!recorded.ok()) {
    job.progress.Note("warning: the cluster's metrics will not show this backup: " +
                      std::string(recorded.message()));
  }
  return {};
}

Status RunArchive(BackupJob& job) {
  ClientFiles files(job.flags.client);
  RUTILE_RETURN_IF_ERROR(job.Connect());
  job.work.on_progress = [](const backup::Progress&) {};
  backup::Archive archive(*job.cluster, job.repository,
                          {.span_bytes = job.flags.create.span_bytes, .work = job.work});
  if (job.flags.end) {
    RUTILE_ASSIGN_OR_RETURN(
        const bool had_checkpoint,
        backup::RemoveLogCheckpoint(*job.cluster, job.repository.storage().location()));
    // The GC barrier of a log backup that stopped long ago has expired by itself.
    Status ended = archive.End();
    return had_checkpoint && ended.code() == Code::kNotFound ? Status() : std::move(ended);
  }
  const auto print = [&job](const BackupManifest& segment) {
    job.Say("archived up to " + backup::TimeOf(segment.timestamp()) + ": " + SizeOf(segment));
    return FlushOutput();
  };
  return ArchiveLoop(archive, *job.cluster, job.repository, files,
                     {.every = Seconds(job.flags.every_seconds),
                      .once = job.flags.once,
                      .on_segment = print,
                      .on_note = job.work.on_note})
      .Run();
}

Status RestoreBackup(BackupJob& job) {
  backup::RestoreOptions options = job.flags.restore;
  backup::Choice& choice = options.choice;
  if (!job.flags.at.empty()) {
    RUTILE_ASSIGN_OR_RETURN(options.at, ParseMoment(job.flags.at));
  } else if (!job.flags.before.empty()) {
    RUTILE_ASSIGN_OR_RETURN(const backup::RestorePoint limit, ParseMoment(job.flags.before));
    options.at = backup::RestorePoint::Before(limit.latest);
  }
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(job.flags.format));
  std::vector<std::string*> keys = {&choice.prefix, &choice.range.lower, &choice.range.upper};
  if (choice.to_prefix) keys.push_back(&*choice.to_prefix);
  for (std::string* key : keys) {
    RUTILE_ASSIGN_OR_RETURN(*key, ParseBytes(format, *key));
  }
  if (choice.range.empty()) return Status(Code::kInvalidArgument, "--end must lie behind --start");
  choice.keyspace = job.flags.client.keyspace;
  choice.has_raw = job.flags.keys != "txn";
  choice.has_transactional = job.flags.keys != "raw";
  RUTILE_RETURN_IF_ERROR(job.Connect());
  options.work = job.work;
  RUTILE_ASSIGN_OR_RETURN(const backup::Restored done,
                          backup::Restore(*job.cluster, job.repository, options));
  std::string line = fmt::format("restored {} pairs, {}, as of {}", done.pairs,
                                 Mebibytes(done.bytes), backup::TimeOf(done.at));
  if (done.at != done.backup) line += "; raw keys as of " + backup::TimeOf(done.backup);
  if (done.expired > 0) line += fmt::format("; {} had expired", done.expired);
  job.Say(line);
  return {};
}

Status VerifyBackups(BackupJob& job) {
  RUTILE_ASSIGN_OR_RETURN(const backup::Verdict verdict,
                          backup::Verify(job.repository, job.flags.id, job.work));
  for (const std::string& line : verdict.damage) job.Say(line);
  if (!verdict.damage.empty()) {
    return Status(Code::kCorruption,
                  "found damage or gaps: " + verdict.damage.front() +
                      ". Make a new backup now with `rutile backup create --full`");
  }
  job.Say(fmt::format("whole: {} backups and {} segments of the archive, {}", verdict.backups,
                      verdict.segments, Mebibytes(verdict.bytes)));
  return {};
}

Status PruneBackups(BackupJob& job) {
  backup::PruneOptions options = job.flags.prune;
  options.check = CheckDepthOf(job.flags);
  options.work = job.work;
  RUTILE_ASSIGN_OR_RETURN(const backup::Pruned pruned, backup::Prune(job.repository, options));
  if (pruned.unfinished) job.progress.Note("removed an unfinished backup");
  job.Say(fmt::format("removed {} backups, {} segments of the archive and {} files", pruned.backups,
                      pruned.segments, pruned.files));
  return {};
}

Status ListBackups(BackupJob& job) { return PrintBackups(job.repository, job.flags.as_json); }

Status RunBackupCommand(const BackupFlags& flags, Status (*action)(BackupJob&)) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<backup::Storage> storage, OpenStorage(flags));
  std::optional<backup::Cipher> cipher;
  if (!flags.encryption_key_file.empty()) {
    RUTILE_ASSIGN_OR_RETURN(crypto::MasterKeys keys,
                            server::ReadMasterKeys(flags.encryption_key_file));
    cipher.emplace(std::move(keys));
  }
  backup::Repository repository(std::move(storage), std::move(cipher));
  ProgressLine progress;
  BackupJob job{.flags = flags, .repository = repository, .progress = progress};
  if (flags.jobs > 0) job.work.threads = flags.jobs;
  job.work.bytes_a_second = static_cast<std::uint64_t>(flags.mib_a_second * (1 << 20));
  job.work.on_progress = [&progress](const backup::Progress& now) { progress.Show(now); };
  job.work.on_note = [&progress](const std::string& line) { progress.Note(line); };
  return action(job);
}

void AddS3Options(CLI::App& command, backup::s3::Options& options) {
  using backup::s3::Role;
  static const std::map<std::string, Role> roles = {{"web-identity", Role::kWebIdentity},
                                                    {"container", Role::kContainer},
                                                    {"instance", Role::kInstance}};
  command.add_option("--s3-endpoint", options.endpoint,
                     "URL of the S3 server (default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the "
                     "profile's, or Amazon's)");
  command.add_option("--s3-region", options.region,
                     "Region of the bucket (default: AWS_REGION, AWS_DEFAULT_REGION, the "
                     "profile's, or us-east-1)");
  command.add_option("--s3-profile", options.profile,
                     "Profile in the AWS config and credentials files (default: AWS_PROFILE)");
  command
      .add_option_function<std::string>(
          "--s3-role", [&options](const std::string& name) { options.role = roles.at(name); },
          "Get temporary credentials for this kind of role (default: use no role)")
      ->check(CLI::IsMember(roles));
}

void AddPace(CLI::App& command, BackupFlags& flags) {
  command.add_option("--jobs", flags.jobs, "Ranges at a time (default: two for each node)")
      ->check(CLI::Range(1, 256));
  command.add_option("--rate-mib", flags.mib_a_second, "At most so much a second")
      ->check(CLI::Range(0.001, 1e6));
}

void AddChoice(CLI::App& command, BackupFlags& flags) {
  flags.client.AddTo(command);
  AddPace(command, flags);
  command.add_option("--keys", flags.keys, "Raw ones, those of transactions, or both")
      ->check(CLI::IsMember({"all", "raw", "txn"}))
      ->capture_default_str();
  command.add_option("--keyspace", flags.client.keyspace, "Only this one (default: all)");
}

void AddQuickCheck(CLI::App& command, BackupFlags& flags) {
  command.add_flag("--quick-check", flags.quick_check,
                   "Only check that earlier files exist, without reading them");
}

void AddPruneOptions(CLI::App& command, BackupFlags& flags) {
  command.add_option("--keep", flags.prune.keep, "So many of the newest stay")
      ->check(CLI::PositiveNumber)
      ->required();
  command.add_flag("--keep-unfinished", flags.prune.keeps_unfinished,
                   "Keep an unfinished backup, so that `create` can resume it");
  AddQuickCheck(command, flags);
  AddPace(command, flags);
}

void AddRestoreOptions(CLI::App& command, BackupFlags& flags) {
  backup::Choice& choice = flags.restore.choice;
  AddChoice(command, flags);
  command.add_option("--at", flags.at,
                     "The id of a backup; with an archive any time (2026-01-31T12:00:00Z), any "
                     "timestamp, or `latest` (default: the newest backup)");
  command
      .add_option("--before", flags.before,
                  "Restore the newest state up to this time or timestamp, from the log backup if "
                  "there is one")
      ->excludes("--at");
  command.add_option("--into-keyspace", choice.into_keyspace, "Instead of one of the same name");
  command.add_option("--prefix", choice.prefix, "Only keys that begin with it");
  command.add_option("--start", choice.range.lower, "Only keys from this one on");
  command.add_option("--end", choice.range.upper, "Only keys below this one");
  command.add_option("--to-prefix", choice.to_prefix,
                     "Takes the place of --prefix, or goes in front");
  command.add_option("--format", flags.format, "Of these: text, hex or escaped")
      ->capture_default_str();
  command.add_flag("--overwrite", flags.restore.overwrites,
                   "Also where there are keys. Those that the backup lacks stay");
  command
      .add_option("--region-bytes", flags.restore.region_bytes, "Makes a region for so much each")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
}

}  // namespace

void AddBackup(CLI::App& app, int* exit_code) {
  CLI::App* parent = app.add_subcommand("backup", "Backups in a folder or an S3 bucket, and back");
  parent->require_subcommand(1);
  const auto flags = std::make_shared<BackupFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(BackupJob&)) {
    CLI::App* command = parent->add_subcommand(name, what);
    command
        ->add_option("LOCATION", flags->location, "A folder on this machine, or s3://BUCKET/PREFIX")
        ->required();
    AddS3Options(*command, flags->s3);
    command
        ->add_option("--encryption-key-file", flags->encryption_key_file,
                     "Keys of an encrypted location, one per line; the first one encrypts")
        ->envname("RUTILE_BACKUP_KEY_FILE");
    command->callback([flags, action, exit_code] {
      if (const Status status = RunBackupCommand(*flags, action); !status.ok())
        *exit_code = Fail(status);
    });
    return command;
  };
  const auto files = [&](CLI::App* command) {
    command->add_option("--file-bytes", flags->create.span_bytes, "Of pairs in one file, about")
        ->check(CLI::Range(1 << 10, 256 << 20))
        ->capture_default_str();
  };
  CLI::App* create = add("create", "Copies what has changed since the last one", CreateBackup);
  AddChoice(*create, *flags);
  create->add_flag("--full", flags->create.is_full, "Shares no file with earlier backups");
  create->add_flag("--allow-empty", flags->allow_empty,
                   "Succeed even if --keys and --keyspace match no key");
  AddQuickCheck(*create, *flags);
  files(create);
  AddRestoreOptions(*add("restore", "Writes a backup into a cluster", RestoreBackup), *flags);
  add("list", "The backups, and how far the archive goes", ListBackups)
      ->add_flag("--json", flags->as_json, "As JSON");
  CLI::App* verify =
      add("verify", "Reads all that a restore would; needs no cluster", VerifyBackups);
  verify->add_option("--backup", flags->id, "Only the one with this id");
  AddPace(*verify, *flags);
  CLI::App* archive =
      add("archive", "Keeps copying commits, for a restore to any time", RunArchive);
  flags->client.AddTo(*archive);
  AddPace(*archive, *flags);
  archive->add_option("--every-seconds", flags->every_seconds, "Between two segments")
      ->check(CLI::Range(1, 3600))
      ->capture_default_str();
  archive->add_flag("--once", flags->once, "One segment, up to now");
  archive->add_flag("--end", flags->end, "Nothing more: the cluster need not keep commits for it");
  files(archive);
  AddPruneOptions(*add("prune", "Removes old backups, and what only they need", PruneBackups),
                  *flags);
}

}  // namespace rutile::cmd
