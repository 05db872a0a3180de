#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/key_range.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/kv/copy_pairs.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;

// The flags of the raw key-value commands. Each command uses a subset.
struct KeyFlags {
  ClientFlags client = {};
  std::string format = "text";
  std::string key = {};
  std::string value = {};
  std::string end = {};
  std::uint64_t ttl_seconds = 0;
  bool allows_empty_key = false;
  bool is_unbounded = false;
  bool with_ttl = false;
  bool progress = false;
  ScanRequest scan = {};
  std::string file = "-";
  std::optional<std::string> expected = {};
  std::optional<std::string> prefix = {};
  bool as_json = false;
  bool as_csv = false;
  bool has_no_header = false;
};

PairLayout LayoutOf(const KeyFlags& flags, TextFormat format) {
  using Syntax = PairLayout::Syntax;
  return {.syntax = flags.as_json  ? Syntax::kJson
                    : flags.as_csv ? Syntax::kCsv
                                   : Syntax::kLines,
          .format = format,
          .has_values = !flags.scan.options.key_only,
          .has_ttl = flags.with_ttl,
          .has_header = !flags.has_no_header};
}

// Returns the keys that --prefix selects. The empty prefix is rejected, because it selects all.
Result<KeyRange> ParsePrefix(const KeyFlags& flags, TextFormat format) {
  RUTILE_ASSIGN_OR_RETURN(const std::string prefix, ParseBytes(format, *flags.prefix));
  if (prefix.empty()) return Status(Code::kInvalidArgument, "--prefix is empty");
  return KeyRange::WithPrefix(prefix);
}

// Decodes the key argument. The empty key is valid, but it usually comes from an unset shell
// variable, so it needs --allow-empty-key.
Result<std::string> ParseKey(const KeyFlags& flags, TextFormat format) {
  if (!flags.key.empty() || flags.allows_empty_key) return ParseBytes(format, flags.key);
  return Status(
      Code::kInvalidArgument,
      "the key is empty (is a shell variable unset?); pass --allow-empty-key to use the empty key");
}

Status DoPut(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ParseBytes(format, flags.value));
  return Await(session.client(), &RawClient::Put, key, value, flags.ttl_seconds);
}

Status DoGet(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> value,
                          Await(session.client(), &RawClient::Get, key));
  if (!value) return Status(Code::kNotFound, "key not found: " + flags.key);
  PrintLine(flags.as_json ? FormatPairJson(LayoutOf(flags, format), {.pair = {key, *value}})
                          : FormatBytes(format, *value));
  return {};
}

Status DoDelete(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  return Await(session.client(), &RawClient::Delete, key);
}

Status DoDeleteRange(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  if (flags.prefix) {
    RUTILE_ASSIGN_OR_RETURN(const KeyRange range, ParsePrefix(flags, format));
    return Await(session.client(), &RawClient::DeleteRange, range.lower, range.upper);
  }
  RUTILE_ASSIGN_OR_RETURN(const std::string start, ParseBytes(format, flags.key));
  RUTILE_ASSIGN_OR_RETURN(const std::string end, ParseBytes(format, flags.end));
  if ((start.empty() || end.empty()) && !flags.is_unbounded) {
    return Status(Code::kInvalidArgument,
                  std::string(start.empty() ? "START" : "END") +
                      " is empty (is a shell variable unset?); nothing was deleted. Pass "
                      "--unbounded to let an empty START or END leave that side of the range open");
  }
  return Await(session.client(), &RawClient::DeleteRange, start, end);
}

Status DoScan(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  ScanRequest scan = flags.scan;
  scan.layout = LayoutOf(flags, format);
  // By default, do not mix progress lines with the pairs on one terminal.
  scan.progress = flags.progress || (::isatty(STDERR_FILENO) != 0 && !IsOutputTerminal());
  RUTILE_ASSIGN_OR_RETURN(scan.start, ParseBytes(format, flags.key));
  RUTILE_ASSIGN_OR_RETURN(scan.end, ParseBytes(format, flags.end));
  if (flags.prefix) {
    RUTILE_ASSIGN_OR_RETURN(const KeyRange range, ParsePrefix(flags, format));
    scan.start = scan.options.reverse ? range.upper : range.lower;
    scan.end = scan.options.reverse ? range.lower : range.upper;
  }
  return PrintPairs(session.client(), scan);
}

Status DoBatchPut(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  return WritePairs(session.client(), {.path = flags.file,
                                       .layout = LayoutOf(flags, format),
                                       .progress = flags.progress || ::isatty(STDERR_FILENO) != 0});
}

Status DoCas(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ParseBytes(format, flags.value));
  std::optional<std::string> expected;
  if (flags.expected) {
    RUTILE_ASSIGN_OR_RETURN(expected, ParseBytes(format, *flags.expected));
  }
  RUTILE_ASSIGN_OR_RETURN(
      const RawClient::Swapped swapped,
      Await(session.client(), &RawClient::CompareAndSwap, key, expected, value));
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
  command
      ->add_option("--format", flags->format, "Encoding of keys and values: text, hex or escaped")
      ->capture_default_str();
  command->callback([flags, action, exit_code] {
    // Report a closed output pipe as an ordinary error instead of dying silently.
    ::signal(SIGPIPE, SIG_IGN);
    const Result<TextFormat> format = ParseTextFormat(flags->format);
    if (!format.ok()) {
      *exit_code = Fail(format.status());
      return;
    }
    const auto session = ClientSession::Open(flags->client);
    Status status = session.ok() ? session.value()->UseKeyspace() : session.status();
    if (status.ok()) status = action(*flags, format.value(), *session.value());
    if (!status.ok()) *exit_code = Fail(status);
  });
  return command;
}

void AddKey(CLI::App* command, KeyFlags& flags) {
  command->add_option("key", flags.key, "Key")->required();
  command->add_flag("--allow-empty-key", flags.allows_empty_key, "Allow an empty key");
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

}  // namespace

void AddKeyCommands(CLI::App& app, int* exit_code) {
  const auto make = [] { return std::make_shared<KeyFlags>(); };

  auto flags = make();
  CLI::App* command = Add(app, "put", "Set the value of a key", flags, DoPut, exit_code);
  AddKey(command, *flags);
  command->add_option("value", flags->value, "Value")->required();
  command
      ->add_option("--ttl", flags->ttl_seconds,
                   "Time to live in seconds; 0 means that the key never expires")
      ->check(CLI::NonNegativeNumber);

  flags = make();
  command = Add(app, "get", "Print the value of a key; exits with 1 if the key does not exist",
                flags, DoGet, exit_code);
  AddKey(command, *flags);
  command->add_flag("--json", flags->as_json, "Print JSON");

  flags = make();
  command = Add(app, "delete", "Delete a key", flags, DoDelete, exit_code);
  command->alias("del");
  AddKey(command, *flags);

  flags = make();
  command = Add(app, "delete-range", "Delete all keys in the range [start, end), or with a prefix",
                flags, DoDeleteRange, exit_code);
  AddDeleteRangeOptions(command, *flags);

  flags = make();
  command = Add(app, "scan", "Print the key-value pairs in a range, in key order", flags, DoScan,
                exit_code);
  AddScanOptions(command, *flags);

  flags = make();
  command = Add(app, "batch-put",
                "Write pairs from a file with one key, a tab or space, and a value per line", flags,
                DoBatchPut, exit_code);
  command->add_option("file", flags->file, "Input file, or - for standard input")
      ->capture_default_str();
  command->add_flag(
      "--ttl", flags->with_ttl,
      "Read each key's TTL in seconds from a third column, as `scan --ttl` prints it");
  AddSyntax(command, *flags, "Read");
  AddProgress(command, *flags);

  flags = make();
  command = Add(app, "cas", "Compare and swap: set a key only if it has the expected value", flags,
                DoCas, exit_code);
  AddKey(command, *flags);
  command->add_option("value", flags->value, "New value")->required();
  command->add_option("--expect", flags->expected,
                      "Expected current value (default: the key must not exist)");
  command->add_flag("--json", flags->as_json, "Print JSON");
}

}  // namespace rutile::cmd
