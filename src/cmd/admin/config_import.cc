#include "cmd/admin/config_import.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <memory>

#include "base/printable.h"
#include "cmd/admin/import_report.h"
#include "cmd/commands.h"
#include "cmd/flag_units.h"
#include "cmd/serve/serve_flags.h"
#include "cmd/serve/tikv_file.h"
#include "config/tikv/command_line.h"
#include "config/tikv/values.h"
#include "env/posix/posix_files.h"
#include "env/posix/read_file.h"
#include "server/settings/settings.h"
#include "server/settings/validation.h"

namespace rutile::cmd {
namespace {

struct ImportSource {
  config::Program program = config::Program::kTikv;
  std::string flag = {};  // "--tikv" or "--pd".
  std::string file = {};
  std::string command_line = {};
};

struct ConfigImportFlags {
  std::array<ImportSource, 2> sources = {{{.program = config::Program::kTikv, .flag = "--tikv"},
                                          {.program = config::Program::kPd, .flag = "--pd"}}};
  std::vector<std::string> variables = {};
  std::vector<std::string> settings = {};
  std::vector<std::string> accepted = {};
  std::string out = "rutile.toml";
  bool overwrites = false;
  bool is_dry_run = false;
  bool as_json = false;
};

Result<config::Variables> SplitAssignments(std::string_view flag,
                                           const std::vector<std::string>& words) {
  config::Variables values;
  for (const std::string& word : words) {
    const std::size_t equals = word.find('=');
    if (equals == std::string::npos || equals == 0) {
      return Status(Code::kInvalidArgument, fmt::format("{}: expected NAME=VALUE", flag));
    }
    values[word.substr(0, equals)] = word.substr(equals + 1);
  }
  return values;
}

Result<config::SettingTexts> ReadChosenSettings(const std::vector<std::string>& words) {
  RUTILE_ASSIGN_OR_RETURN(const config::Variables given, SplitAssignments("--set", words));
  const config::Registry registry;
  config::SettingTexts chosen;
  for (const auto& [name, value] : given) {
    const auto setting = std::ranges::find_if(
        registry.settings(), [&word = name](const auto& one) { return HasFlagName(one, word); });
    const auto reject = [&word = name](std::string_view why) {
      return Status(Code::kInvalidArgument, fmt::format("--set {}: {}", Printable(word), why));
    };
    if (setting == registry.settings().end()) {
      return reject("there is no such setting; `rutile serve --help` lists them");
    }
    if (value.empty() || !CheckPrintable("", value, value.size()).ok()) {
      return reject("the value is empty, or has a control character");
    }
    if (setting->placeholder == "FILE" && config::LooksLikeKeyMaterial(value)) {
      return reject("the value looks like a key instead of a path; put the key into a file");
    }
    RUTILE_RETURN_IF_ERROR(CheckUnitIsKnown(setting->name, name, value));
    const std::optional<FlagUnit> unit = UnitOfFlag(setting->name);
    const Result<std::string> text = unit ? ToFlagNumber(*unit, value) : value;
    if (!text.ok()) return reject(text.status().message());
    RUTILE_RETURN_IF_ERROR(setting->Set(text.value()));
    chosen[std::string(setting->name)] = setting->Get();
  }
  return chosen;
}

Result<ImportReport> ReadAndTranslate(const ConfigImportFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto variables, SplitAssignments("--env", flags.variables));
  RUTILE_ASSIGN_OR_RETURN(const config::SettingTexts chosen, ReadChosenSettings(flags.settings));
  ImportReport report;
  std::set<config::Program> files;
  bool has_input = false;
  for (const ImportSource& source : flags.sources) {
    has_input = has_input || !source.file.empty() || !source.command_line.empty();
    if (!source.file.empty()) {
      RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(source.file));
      RUTILE_ASSIGN_OR_RETURN(const auto keys,
                              ParseTikvFile(source.program, source.file, text, variables));
      report.inputs.insert(report.inputs.end(), keys.begin(), keys.end());
      files.insert(source.program);
    }
    RUTILE_ASSIGN_OR_RETURN(const auto words,
                            config::ReadCommandLine(source.program, source.flag + "-flags",
                                                    source.command_line, variables));
    report.inputs.insert(report.inputs.end(), words.begin(), words.end());
  }
  if (!has_input) {
    return Status(Code::kInvalidArgument,
                  "there is nothing to import; pass --tikv, --pd, --tikv-flags or --pd-flags");
  }
  report.translation = config::Translate(report.inputs, chosen, files);
  return report;
}

// Clears the mark of the unsafe inputs that the operator does without. Fails if others remain.
Status ApplyAccepted(const std::vector<std::string>& accepted, ImportReport& report) {
  const auto bare = [](const std::string& name) {
    return config::WithDashes(name.substr(std::min(name.find_first_not_of('-'), name.size())));
  };
  std::vector<std::string> remaining;
  for (std::size_t i = 0; i < report.inputs.size(); ++i) {
    bool& is_unsafe = report.translation.outcomes[i].is_unsafe;
    const std::string& name = report.inputs[i].name;
    if (std::ranges::count(accepted, bare(name), bare) > 0) is_unsafe = false;
    if (is_unsafe) remaining.push_back(name.empty() ? "a placeholder" : Printable(name));
  }
  if (remaining.empty()) return {};
  return Status(Code::kFailedPrecondition,
                fmt::format("no file is written, because safety depends on {}; follow the advice "
                            "above, or do without a setting with --accept NAME",
                            fmt::join(remaining, ", ")));
}

// Checks the settings against each other as a node does. The files that they name may exist only on
// the node, so they are not opened.
Status CheckNodeWouldStart(const config::SettingTexts& settings) {
  if (settings.contains("cluster") && !settings.contains("name")) {
    return Status(Code::kInvalidArgument, "no member of the cluster has this node's address");
  }
  const bool has_tls =
      settings.contains("tls-ca") || settings.contains("tls-cert") || settings.contains("tls-key");
  if (has_tls && (!settings.contains("tls-cert") || !settings.contains("tls-key"))) {
    return Status(Code::kInvalidArgument, "TLS needs both tls-cert and tls-key");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto resolved, server::Resolve({.file = settings}, {}));
  return server::CheckNodeNames(resolved.server);
}

Status CheckOutputIsFree(const ConfigImportFlags& flags) {
  namespace fs = std::filesystem;
  std::error_code error;
  if (fs::exists(fs::symlink_status(flags.out + ".new", error))) {
    return Status(Code::kAlreadyExists,
                  Printable(flags.out) + ".new exists, and is needed as a temporary file; move it");
  }
  const fs::file_status existing = fs::symlink_status(flags.out, error);
  if (!fs::exists(existing)) return {};
  const auto reject = [&flags](std::string_view why) {
    return Status(Code::kAlreadyExists, fmt::format("{} {}", Printable(flags.out), why));
  };
  for (const ImportSource& source : flags.sources) {
    if (fs::equivalent(source.file, flags.out, error))
      return reject("is an input; choose another --out");
  }
  if (!fs::is_regular_file(existing)) return reject("is not a regular file; choose another --out");
  return flags.overwrites ? Status() : reject("exists; choose another --out, or pass --overwrite");
}

Status WriteImportedFile(const std::string& out, const std::string& text) {
  const std::filesystem::path path(out);
  posix::PosixFileSystem files(path.has_parent_path() ? path.parent_path() : ".");
  return WriteFileAtomically(files, ".", path.filename(), text);
}

// Warns of what matters although no input mentions it.
void WarnOfDefaults(const config::SettingTexts& settings) {
  if (!settings.contains("cluster") && !settings.contains("join")) {
    PrintWarning(
        "this node starts a cluster of its own, with one copy of the data; for several nodes, pass "
        "--set cluster=NAME=HOST:PORT,... or --set join=HOST:PORT");
  }
  if (!settings.contains("gc-life-ms") && !settings.contains("gc-interval-ms")) {
    PrintWarning(
        "unlike TiKV, Rutile removes old versions by itself; see `rutile config explain gc-life`");
  }
}

Status ImportConfig(const ConfigImportFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(ImportReport report, ReadAndTranslate(flags));
  if (!flags.is_dry_run) RUTILE_RETURN_IF_ERROR(CheckOutputIsFree(flags));
  Status status = ApplyAccepted(flags.accepted, report);
  if (status.ok()) {
    status = CheckNodeWouldStart(report.translation.settings)
                 .WithContext("no file is written; correct this with --set NAME=VALUE");
  }
  if (status.ok() && !flags.is_dry_run) {
    status = WriteImportedFile(flags.out, report.FileText());
    if (status.ok()) report.written = flags.out;
  }
  if (flags.as_json) {
    report.PrintAsJson();
  } else {
    report.Print();
  }
  RUTILE_RETURN_IF_ERROR(FlushOutput());
  if (status.ok()) WarnOfDefaults(report.translation.settings);
  return status;
}

}  // namespace

void AddConfigImport(CLI::App& config, int* exit_code) {
  CLI::App* command = config.add_subcommand(
      "import", "Translate the files and flags of TiKV and PD into a node's configuration file");
  const auto flags = std::make_shared<ConfigImportFlags>();
  auto& [tikv, pd] = flags->sources;
  command->add_option("--tikv", tikv.file, "TiKV's configuration file")->option_text("FILE");
  command->add_option("--pd", pd.file, "PD's configuration file")->option_text("FILE");
  command->add_option("--tikv-flags", tikv.command_line,
                      "Flags of one tikv-server, or the text of its script, systemd unit or "
                      "compose command");
  command->add_option("--pd-flags", pd.command_line, "The same for one pd-server");
  command->add_option("--env", flags->variables, "Value of a placeholder such as ${NAME}")
      ->option_text("NAME=VALUE");
  command
      ->add_option("--set", flags->settings,
                   "Setting of Rutile to add, or to use instead of a translated one")
      ->option_text("NAME=VALUE");
  command
      ->add_option("--accept", flags->accepted,
                   "Unsupported setting to do without, although safety depends on it")
      ->option_text("NAME");
  command->add_option("--out", flags->out, "File to write")->capture_default_str();
  command->add_flag("--overwrite", flags->overwrites, "Replace the file if it exists");
  command->add_flag("--json", flags->as_json, "Print JSON");
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags] { return ImportConfig(*flags); });
}

}  // namespace rutile::cmd
