#include <fmt/core.h>
#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "base/key_range.h"
#include "base/printable.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/jobs/rollback_command.h"
#include "cmd/kv/pair_limits.h"
#include "env/posix/read_file.h"
#include "job/posix/progress_line.h"
#include "job/posix/signals.h"
#include "transfer/bulk/load.h"
#include "transfer/formats/inspected_reader.h"
#include "transfer/formats/pair_csv.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/pair_lines.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {
namespace {

using client::RawClient;

// The flags of the raw key-value commands. Each command uses a subset.
struct KeyFlags {
  ClientFlags client = {};
  std::string format = "text";
  std::string key = {};
  std::string value = {};
  std::string value_file = {};
  std::string end = {};
  std::uint64_t ttl_seconds = 0;
  bool allows_empty_key = false;
  bool is_unbounded = false;
  bool is_transactional = false;
  bool with_ttl = false;
  bool progress = false;
  bulk::ScanRequest scan = {};
  std::string path = "-";
  std::string state_path = {};
  std::optional<std::string> expected = {};
  std::optional<std::string> prefix = {};
  std::string dump = {};
  bool as_json = false;
  bool as_csv = false;
  bool as_lines = false;
  bool is_for_spreadsheet = false;
  bool has_no_header = false;
  bool is_dry_run = false;
};

const std::map<std::string, Dump>& DumpsByName() {
  static const std::map<std::string, Dump> dumps = {{"tikv-ctl", Dump::kTikvCtl},
                                                    {"tikv-ctl-v1", Dump::kTikvCtlV1},
                                                    {"tikv-ctl-v1ttl", Dump::kTikvCtlV1Ttl},
                                                    {"tikv-ctl-v2", Dump::kTikvCtlV2},
                                                    {"tcli", Dump::kTcli}};
  return dumps;
}

PairLayout LayoutOf(const KeyFlags& flags, TextFormat format) {
  using Syntax = PairLayout::Syntax;
  return {.syntax = flags.as_json  ? Syntax::kJson
                    : flags.as_csv ? Syntax::kCsv
                                   : Syntax::kLines,
          .format = flags.is_for_spreadsheet ? TextFormat::kEscaped : format,
          .has_values = !flags.scan.options.key_only,
          .has_ttl = flags.with_ttl,
          .has_header = !flags.has_no_header,
          .is_literal = flags.as_lines,
          .is_for_spreadsheet = flags.is_for_spreadsheet,
          .dump = flags.dump.empty() ? Dump::kNone : DumpsByName().at(flags.dump)};
}

// Returns the keys that --prefix selects, or else START and END in that order.
Result<KeyRange> ParseKeyRange(const KeyFlags& flags, TextFormat format) {
  KeyRange range;
  RUTILE_ASSIGN_OR_RETURN(range.lower, ParseBytes(format, flags.prefix.value_or(flags.key)));
  RUTILE_ASSIGN_OR_RETURN(range.upper, ParseBytes(format, flags.end));
  return flags.prefix ? KeyRange::WithPrefix(range.lower) : range;
}

// Decodes the key argument. The empty key is valid, but it usually comes from an unset shell
// variable, so it needs --allow-empty-key.
Result<std::string> ParseKey(const KeyFlags& flags, TextFormat format) {
  if (!flags.key.empty() || flags.allows_empty_key) return ParseBytes(format, flags.key);
  return Status(
      Code::kInvalidArgument,
      "the key is empty (is a shell variable unset?); pass --allow-empty-key to use the empty key");
}

// Decodes the value argument, or the contents of --value-file.
Result<std::string> ReadValueArgument(const KeyFlags& flags, TextFormat format) {
  constexpr std::size_t kMaxFileBytes = std::size_t{256} << 20;
  if (flags.value_file.empty()) return ParseBytes(format, flags.value);
  RUTILE_ASSIGN_OR_RETURN(std::string text, posix::ReadFile(flags.value_file, kMaxFileBytes));
  // The other formats have no literal line ending, but `get` prints one.
  if (format != TextFormat::kText) text.erase(text.find_last_not_of("\r\n") + 1);
  return ParseBytes(format, text);
}

Status PreviewKeyChange(const char* verb, const std::string& key, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const auto old, session.CallRaw(&RawClient::Get, key));
  return PrintDryRun(
      fmt::format("{} the key '{}', which {}", verb, Printable(key),
                  old ? fmt::format("has a value of {} bytes", old->size()) : "does not exist"));
}

Status DoPut(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ReadValueArgument(flags, format));
  if (flags.is_dry_run) return PreviewKeyChange("write", key, session);
  return session.CallRaw(&RawClient::Put, key, value, flags.ttl_seconds);
}

Status DoGet(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> value,
                          session.CallRaw(&RawClient::Get, key));
  if (!value) return Status(Code::kNotFound, "key not found: " + flags.key);
  PrintLine(flags.as_json ? FormatPairJson(LayoutOf(flags, format), {.pair = {key, *value}})
                          : FormatBytes(format, *value));
  return {};
}

Status DoDelete(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  if (flags.is_dry_run) return PreviewKeyChange("delete", key, session);
  return session.CallRaw(&RawClient::Delete, key);
}

Status DoDeleteRange(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const KeyRange range, ParseKeyRange(flags, format));
  if ((range.lower.empty() || range.upper.empty()) && !flags.prefix && !flags.is_unbounded) {
    return Status(Code::kInvalidArgument,
                  std::string(range.lower.empty() ? "START" : "END") +
                      " is empty (is a shell variable unset?); nothing was deleted. Pass "
                      "--unbounded to let an empty START or END leave that side of the range open");
  }
  if (flags.is_transactional) return DeleteTransactionalKeys(flags.client, range, flags.is_dry_run);
  job::CatchSignals();
  bulk::BulkJob job(session);
  if (!flags.is_dry_run) return job.DeleteRange(range);
  RUTILE_ASSIGN_OR_RETURN(const std::string keys, job.DescribeRange(range));
  return PrintDryRun("delete " + keys);
}

std::string FormatPair(const PairLayout& layout, const PairWithTtl& entry) {
  switch (layout.syntax) {
    case PairLayout::Syntax::kLines:
      if (layout.format != TextFormat::kText || !IsOutputTerminal())
        return FormatPairLine(layout, entry);
      // Line feeds and tabs in the data would look like further pairs.
      return FormatPairLine(layout, {{Printable(entry.pair.first, std::string::npos),
                                      Printable(entry.pair.second, std::string::npos)},
                                     entry.ttl_seconds});
    case PairLayout::Syntax::kCsv: return FormatPairCsv(layout, entry);
    case PairLayout::Syntax::kJson: return FormatPairJson(layout, entry);
  }
  RUTILE_UNREACHABLE();
}

Status DoScan(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const KeyRange range, ParseKeyRange(flags, format));
  bulk::ScanRequest scan{range.lower, range.upper, flags.scan.options, flags.with_ttl};
  if (flags.prefix && scan.options.reverse) std::swap(scan.start, scan.end);
  const PairLayout layout = LayoutOf(flags, format);
  // By default, do not mix progress lines with the pairs on one terminal.
  const bool has_progress = flags.progress || (::isatty(STDERR_FILENO) != 0 && !IsOutputTerminal());
  job::ProgressLine line(Seconds(1));
  bulk::BulkJob job(session, [&](const job::Progress& progress) {
    if (has_progress) line.Show(progress);
  });
  std::uint64_t inexact = 0;  // The pairs that do not round-trip as text.
  std::string last;
  if (flags.as_csv && layout.has_header) PrintLine(FormatCsvHeader(layout));
  job::CatchSignals();
  Status status = job.Scan(scan, [&](const bulk::Entries& page) {
    if (IsOutputTerminal()) line.Clear();
    for (const PairWithTtl& entry : page) {
      PrintLine(FormatPair(layout, entry));
      if (!IsExactAsText(entry.pair.first, entry.pair.second)) ++inexact;
    }
    RUTILE_RETURN_IF_ERROR(FlushOutput());
    last = FormatBytes(TextFormat::kEscaped, page.back().pair.first);
    return Status();
  });
  if (has_progress) line.PrintNote(line.Format(job.progress()));
  if (!status.ok() && job.progress().pairs > 0) {
    return status.WithMessage(
        fmt::format("after {} pairs, up to the key '{}': {}; to resume, scan from that key",
                    job.progress().pairs, last, status.message()));
  }
  if (status.ok() && inexact > 0 && layout.syntax == PairLayout::Syntax::kLines &&
      layout.format == TextFormat::kText && layout.has_values && !IsOutputTerminal()) {
    PrintWarning(
        fmt::format("{} of these pairs contain line breaks, or spaces in their keys, and cannot be "
                    "read back from this output unchanged; --format escaped is exact",
                    inexact));
  }
  return status;
}

Status DoBatchPut(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  const PairLayout layout = LayoutOf(flags, format);
  job::ProgressLine line(Seconds(1));
  bulk::BulkJob job(session, [&](const job::Progress& progress) {
    if (flags.progress || ::isatty(STDERR_FILENO) != 0) line.Show(progress);
  });
  if (!flags.state_path.empty() &&
      (layout.dump == Dump::kTikvCtlV1Ttl || layout.dump == Dump::kTikvCtlV2)) {
    return Status(Code::kInvalidArgument,
                  "--state cannot resume this dump, because its TTLs change between runs; omit "
                  "--state, and repeat the whole load if it is interrupted");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto reader, InspectedReader::Open(flags.path, layout, session));
  bulk::LoadOptions options{flags.state_path, flags.client.keyspace, flags.is_dry_run};
  options.on_note = [&](const std::string& note) { line.PrintNote(note); };
  PairLimits limits(session);
  options.check_pair = [&](const RawClient::Pair& pair) {
    return limits.Check(pair.first, pair.second);
  };
  options.on_validated = [&](std::span<const PairWithTtl> first) {
    for (const std::string& warning : reader->TakeWarnings(first)) PrintWarning(warning);
    job::CatchSignals();
  };
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t existing, bulk::Load(job, *reader, options));
  line.Clear();
  for (const std::string& warning : reader->TakeWarnings({})) PrintWarning(warning);
  // Scripts compare the whole of stdout with the count.
  if (!flags.as_json || flags.is_dry_run) {
    for (const std::string& note : reader->Summarize()) PrintNote(note);
  }
  const std::uint64_t count = job.progress().pairs;
  if (flags.is_dry_run) {
    return PrintDryRun(
        fmt::format("write {} pairs, {} of them over existing keys", count, existing),
        flags.as_json);
  }
  PrintLine(flags.as_json ? reader->SummarizeAsJson(count)
                          : fmt::format("{} pairs written", count));
  return {};
}

Status DoCas(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ReadValueArgument(flags, format));
  std::optional<std::string> expected;
  if (flags.expected) {
    RUTILE_ASSIGN_OR_RETURN(expected, ParseBytes(format, *flags.expected));
  }
  RUTILE_ASSIGN_OR_RETURN(const RawClient::Swapped swapped,
                          session.CallRaw(&RawClient::CompareAndSwap, key, expected, value));
  if (flags.as_json) {
    PrintLine(FormatSwapJson(format, swapped.swapped, swapped.previous));
  } else if (swapped.swapped) {
    PrintLine("swapped");
  }
  if (swapped.swapped) return {};
  return Status(Code::kFailedPrecondition,
                swapped.previous
                    ? "not swapped: the value is " + FormatBytes(format, *swapped.previous)
                    : std::string("not swapped: the key is absent"));
}

using KeyAction = Status (*)(const KeyFlags&, TextFormat, ClientSession&);

CLI::App* Add(CLI::App& app, const char* name, const char* description,
              const std::shared_ptr<KeyFlags>& flags, KeyAction action, int* exit_code) {
  CLI::App* command = app.add_subcommand(name, description);
  flags->client.AddTo(*command);
  flags->client.AddKeyspaceTo(*command);
  AddFormat(*command, &flags->format);
  OnRun(*command, exit_code, [flags, action]() -> Status {
    // Report a closed output pipe as an ordinary error instead of dying silently.
    ::signal(SIGPIPE, SIG_IGN);
    RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags->format));
    RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags->client));
    RUTILE_RETURN_IF_ERROR(session->UseKeyspace(flags->client.keyspace));
    return action(*flags, format, *session);
  });
  return command;
}

void AddKey(CLI::App* command, KeyFlags& flags) {
  command->add_option("key", flags.key, "Key")->required();
  command->add_flag("--allow-empty-key", flags.allows_empty_key, "Allow an empty key");
}

void AddValueArgument(CLI::App* command, KeyFlags& flags) {
  CLI::Option* value = command->add_option("value", flags.value, "New value");
  CLI::Option* file =
      command
          ->add_option("--value-file", flags.value_file,
                       "Read the value from this file, or from standard input if it is -")
          ->excludes(value);
  command->parse_complete_callback([value, file] {
    if (value->count() + file->count() == 0) throw CLI::RequiredError("--value-file or a value");
  });
}

void AddProgress(CLI::App* command, KeyFlags& flags) {
  command->add_flag("--progress", flags.progress,
                    "Print progress to stderr every second, even if it is not a terminal");
}

// Adds the flags that select the syntax of the pairs that a command prints or reads.
void AddSyntax(CLI::App* command, KeyFlags& flags, const std::string& verb) {
  CLI::Option* json =
      command->add_flag("--json", flags.as_json, verb + " one JSON object for each pair");
  CLI::Option* csv =
      command->add_flag("--csv", flags.as_csv, verb + " CSV (RFC 4180) with the header key,value")
          ->excludes(json);
  command->add_flag("--no-header", flags.has_no_header, verb + " CSV without a header")->needs(csv);
  command
      ->add_flag("--spreadsheet", flags.is_for_spreadsheet,
                 verb + " CSV in which formulas and control characters are escaped as \\xNN")
      ->needs(csv)
      ->excludes("--format");
}

void AddDeleteRangeOptions(CLI::App* command, KeyFlags& flags) {
  CLI::Option* start = command->add_option("start", flags.key, "Start of the range (inclusive)");
  CLI::Option* end = command->add_option("end", flags.end, "End of the range (exclusive)");
  CLI::Option* unbounded =
      command->add_flag("--unbounded", flags.is_unbounded,
                        "Allow an empty start or end, which leaves that side of the range open");
  CLI::Option* prefix =
      command->add_option("--prefix", flags.prefix, "Delete the keys that start with this prefix")
          ->excludes(start)
          ->excludes(unbounded);
  command->add_flag(
      "--txn", flags.is_transactional,
      "Delete transactional keys instead of raw ones; `rutile rollback` can undo that");
  // A missing bound is not an empty one, which --unbounded would leave open.
  command->parse_complete_callback([start, end, prefix] {
    if (prefix->count() > 0 || end->count() > 0) return;
    throw CLI::RequiredError(start->count() > 0 ? "end" : "start and end, or --prefix,");
  });
}

void AddScanOptions(CLI::App* command, KeyFlags& flags) {
  CLI::Option* start = command->add_option(
      "start", flags.key, "Lower bound (inclusive); with --reverse, upper bound (exclusive)");
  command->add_option("end", flags.end,
                      "Upper bound (exclusive); with --reverse, lower bound (inclusive)");
  command->add_option("--prefix", flags.prefix, "Print only the keys that start with this prefix")
      ->excludes(start);
  command
      ->add_option("--limit", flags.scan.options.limit,
                   "Maximum number of pairs to print (default: all)")
      ->check(CLI::NonNegativeNumber);
  command->add_flag("--reverse", flags.scan.options.reverse, "Scan in descending key order");
  CLI::Option* key_only =
      command->add_flag("--key-only", flags.scan.options.key_only, "Print only the keys");
  command
      ->add_flag("--ttl", flags.with_ttl,
                 "Print each key's remaining TTL in seconds as a third column; 0 means no expiry")
      ->excludes(key_only);
  AddSyntax(command, flags, "Print");
  AddProgress(command, flags);
}

void AddBatchPutOptions(CLI::App* command, KeyFlags& flags) {
  command->add_option("file", flags.path, "Input file, or - for standard input")
      ->capture_default_str();
  command->add_flag(
      "--ttl", flags.with_ttl,
      "Read each key's TTL in seconds from a third column, as `scan --ttl` prints it");
  command->add_option("--state", flags.state_path,
                      "Keep a checkpoint in this file, and resume from it");
  AddSyntax(command, flags, "Read");
  command
      ->add_flag("--lines", flags.as_lines,
                 "Read lines without warnings, even if they look like another format")
      ->excludes("--csv", "--json");
  command
      ->add_option("--dump", flags.dump,
                   "Decode a backup of tcli, or the output of `tikv-ctl raw-scan` in TiKV's API "
                   "version: tcli, tikv-ctl, tikv-ctl-v1, tikv-ctl-v1ttl or tikv-ctl-v2")
      ->check(CLI::IsMember(DumpsByName()).description(""))
      ->excludes("--csv", "--json", "--lines", "--format", "--ttl");
  AddDryRun(*command, &flags.is_dry_run);
  AddProgress(command, flags);
}

}  // namespace

void AddKeyCommands(CLI::App& app, int* exit_code) {
  const auto flags = std::make_shared<KeyFlags>();
  CLI::App* command = Add(app, "put", "Set the value of a key", flags, DoPut, exit_code);
  AddKey(command, *flags);
  AddValueArgument(command, *flags);
  AddDryRun(*command, &flags->is_dry_run);
  command
      ->add_option("--ttl", flags->ttl_seconds,
                   "Time to live in seconds; 0 means that the key never expires")
      ->check(CLI::NonNegativeNumber);

  command = Add(app, "get", "Print the value of a key; exits with 1 if the key does not exist",
                flags, DoGet, exit_code);
  AddKey(command, *flags);
  command->add_flag("--json", flags->as_json, "Print JSON");

  command = Add(app, "delete", "Delete a key", flags, DoDelete, exit_code);
  command->alias("del");
  AddDryRun(*command, &flags->is_dry_run);
  AddKey(command, *flags);

  command = Add(app, "delete-range", "Delete all keys in the range [start, end), or with a prefix",
                flags, DoDeleteRange, exit_code);
  AddDeleteRangeOptions(command, *flags);
  AddDryRun(*command, &flags->is_dry_run);

  command = Add(app, "scan", "Print the key-value pairs in a range, in key order", flags, DoScan,
                exit_code);
  AddScanOptions(command, *flags);

  command = Add(app, "batch-put",
                "Write pairs from a file with one key, a tab or space, and a value per line", flags,
                DoBatchPut, exit_code);
  AddBatchPutOptions(command, *flags);

  command = Add(app, "cas", "Compare and swap: set a key only if it has the expected value", flags,
                DoCas, exit_code);
  AddKey(command, *flags);
  AddValueArgument(command, *flags);
  // CLI11 itself would turn an empty value into nullopt.
  command->add_option_function<std::string>(
      "--expect", [flags](const std::string& value) { flags->expected = value; },
      "Expected current value (default: the key must not exist)");
  command->add_flag("--json", flags->as_json, "Print JSON");
}

}  // namespace rutile::cmd
