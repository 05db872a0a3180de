// Implements `rutile copy`, which copies keys between two clusters. See docs/migrate/copy.md.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/backup/backup_text.h"
#include "cmd/backup/copy_flags.h"
#include "cmd/backup/copy_follow.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "job/posix/progress_line.h"
#include "job/posix/signals.h"
#include "transfer/copy/copy.h"
#include "transfer/formats/text.h"
#include "transfer/repository/repository.h"

namespace rutile::cmd {
namespace {

nlohmann::ordered_json CopyReportToJson(const copy::Report& report) {
  using Json = nlohmann::ordered_json;
  const copy::Totals& totals = report.totals;
  const auto key = [](const std::string& bytes) {
    return FormatBytes(TextFormat::kEscaped, bytes);
  };
  const auto checksum = [](const std::optional<copy::Checksum>& sum) {
    if (!sum) return Json();
    return Json{{"crc64_xor", fmt::format("{:016x}", sum->crc64_xor)},
                {"pairs", sum->pairs},
                {"bytes", sum->bytes}};
  };
  Json mismatches = Json::array();
  for (const copy::Mismatch& one : totals.mismatches) {
    mismatches.push_back(Json{{"start", key(one.range.lower)},
                              {"end", key(one.range.upper)},
                              {"keys", one.keys},
                              {"first_key", one.keys > 0 ? Json(key(one.first_key)) : Json()}});
  }
  return {{"equal", totals.mismatches.empty()},
          {"pairs", totals.pairs},
          {"bytes", totals.bytes},
          {"written_pairs", totals.written_pairs},
          {"written_bytes", totals.written_bytes},
          {"deleted_keys", totals.deleted_keys},
          {"timestamp", report.timestamp > 0 ? Json(std::to_string(report.timestamp)) : Json()},
          {"resumed", report.is_resumed},
          {"state", report.state_path.empty() ? Json() : Json(report.state_path)},
          {"source_checksum", checksum(totals.source_checksum)},
          {"destination_checksum", checksum(totals.destination_checksum)},
          {"mismatches", mismatches}};
}

void PrintCopyReport(const copy::Report& report, const copy::Options& options) {
  const copy::Totals& totals = report.totals;
  std::string line = fmt::format("read {} pairs, {}", totals.pairs, FormatMebibytes(totals.bytes));
  if (!options.only_verifies) {
    line += fmt::format("; wrote {} pairs, {}; deleted {} keys", totals.written_pairs,
                        FormatMebibytes(totals.written_bytes), totals.deleted_keys);
  }
  PrintLine(line);
  if (!totals.mismatches.empty()) return;
  line = "the destination equals the source";
  if (report.timestamp > 0) line += " as of " + backup::FormatTimestamp(report.timestamp);
  if (report.timestamp > 0 && report.is_resumed) {
    line += ", when the interrupted run began; run the command again to copy later changes";
  }
  if (!options.preserves_ttls) line += ", apart from TTLs";
  PrintLine(line);
}

Status PrintCopyDryRun(const copy::Totals& totals, bool as_json) {
  if (as_json) {
    PrintJson(nlohmann::ordered_json{{"dry_run", true},
                                     {"written_pairs", totals.written_pairs},
                                     {"written_bytes", totals.written_bytes},
                                     {"deleted_keys", totals.deleted_keys}});
  } else {
    PrintLine(fmt::format("would write {} pairs, {}; would delete {} keys", totals.written_pairs,
                          FormatMebibytes(totals.written_bytes), totals.deleted_keys));
  }
  return {};
}

Status MismatchError(const std::vector<copy::Mismatch>& mismatches, const copy::Options& options) {
  std::uint64_t keys = 0;
  for (const copy::Mismatch& one : mismatches) keys += one.keys;
  const copy::Mismatch& first = mismatches.front();
  const std::string range =
      fmt::format("[{}, {})", client::DisplayKey(first.range.lower),
                  first.range.upper.empty() ? "end" : client::DisplayKey(first.range.upper));
  std::string text = first.keys == 0 ? "the stores' checksums differ in the range " + range
                                     : fmt::format("{} {}, starting with {} in the range {}", keys,
                                                   keys == 1 ? "key differs" : "keys differ",
                                                   client::DisplayKey(first.first_key), range);
  if (options.only_verifies) return Status(Code::kFailedPrecondition, text);
  text += options.is_raw ? ". Raw keys have no snapshot, so this is expected if they were written "
                           "during the copy: stop the writers and run the command again"
                         : std::string(". ") + copy::kSnapshotMismatchAdvice;
  return Status(Code::kFailedPrecondition, text);
}

Status RunCopyCommand(const CopyFlags& flags) {
  if (flags.status_path) return PrintCopyStatus(*flags.status_path, flags.as_json);
  RUTILE_ASSIGN_OR_RETURN(copy::Options options, CopyOptionsOf(flags));
  job::ProgressLine progress;
  progress.Attach(&options.work);
  if (flags.follows && !options.is_dry_run) {
    return RunCopyFollow(options, flags.buffer_bytes, flags.as_json, progress);
  }
  job::CatchSignals();
  RUTILE_ASSIGN_OR_RETURN(const copy::Report report, copy::Copy(options));
  progress.Clear();
  if (options.is_dry_run) return PrintCopyDryRun(report.totals, flags.as_json);
  if (!report.totals.source_checksum || !report.totals.destination_checksum) {
    progress.PrintNote(
        "warning: a cluster does not compute checksums, or not for this user, so the keys were "
        "only compared by reading them");
  }
  flags.as_json ? PrintJson(CopyReportToJson(report)) : PrintCopyReport(report, options);
  if (report.totals.mismatches.empty()) return {};
  RUTILE_RETURN_IF_ERROR(FlushOutput());
  return MismatchError(report.totals.mismatches, options);
}

// Adds --follow and --status. It must be called after all other flags but --json.
void AddFollowOptions(CLI::App& command, CopyFlags& flags) {
  command
      .add_flag("--follow", flags.follows,
                "After the copy, apply the source's changes until SIGINT or SIGTERM")
      ->excludes("--verify");
  command.get_option("--buffer-bytes")->needs("--follow");
  command.get_option("--assume-no-raw-writes")->needs("--follow");
  const std::vector<CLI::Option*> others = command.get_options();
  CLI::Option* status = command.add_option_function<std::string>(
      "--status",
      [&flags, others](const std::string& path) {
        flags.status_path = path;
        for (CLI::Option* other : others) other->required(false);
      },
      "Only print the lag that a copy with --follow has recorded in this state file");
  for (CLI::Option* other : others) {
    if (other != command.get_help_ptr()) status->excludes(other);
  }
}

}  // namespace

void AddCopy(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "copy", "Copy keys between two Rutile or TiKV clusters; a second run copies what changed");
  const auto flags = std::make_shared<CopyFlags>();
  copy::Options& options = flags->options;
  AddCopyOptions(*command, *flags);
  command->add_option(
      "--state", options.state_path,
      "File that records the copy for later runs (default: rutile-copy-HASH.state)");
  command->add_flag("--allow-empty", options.allows_empty,
                    "Let a source without keys delete all keys in the destination's range");
  command->add_flag("--allow-incomplete", options.allows_incomplete,
                    "Let an unfinished copy of the destination be the source, which deletes the "
                    "keys that it lacks");
  command->add_flag("--dry-run", options.is_dry_run, "Only count what the copy would change");
  command->add_flag("--verify", options.only_verifies, "Only compare the two sides; write nothing")
      ->excludes("--overwrite", "--state", "--allow-empty", "--allow-incomplete", "--take-over",
                 "--dry-run");
  AddFollowOptions(*command, *flags);
  command->add_flag("--json", flags->as_json, "Print JSON");
  OnRun(*command, exit_code, [flags] { return RunCopyCommand(*flags); });
}

}  // namespace rutile::cmd
