#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/kv/copy_pairs.h"
#include "cmd/text.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;

// What the commands that read and write keys have in common.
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
};

// A variable that was not set would name the key without a byte, which is one, too.
Result<std::string> ParseKey(const KeyFlags& flags, TextFormat format) {
  if (!flags.key.empty() || flags.allows_empty_key) return ParseBytes(format, flags.key);
  return Status(Code::kInvalidArgument,
                "the key is empty, as by a variable that is not set; --allow-empty-key if it is "
                "this one that you mean");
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
  PrintLine(FormatBytes(format, *value));
  return {};
}

Status DoDelete(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseKey(flags, format));
  return Await(session.client(), &RawClient::Delete, key);
}

Status DoDeleteRange(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string start, ParseBytes(format, flags.key));
  RUTILE_ASSIGN_OR_RETURN(const std::string end, ParseBytes(format, flags.end));
  if ((start.empty() || end.empty()) && !flags.is_unbounded) {
    return Status(Code::kInvalidArgument,
                  std::string(start.empty() ? "START" : "END") +
                      " is empty, as by a variable that is not set; nothing was deleted. With "
                      "--unbounded an empty START is the first key, and an empty END behind the "
                      "last one");
  }
  return Await(session.client(), &RawClient::DeleteRange, start, end);
}

Status DoScan(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  ScanRequest scan = flags.scan;
  scan.format = format;
  scan.with_ttl = flags.with_ttl;
  // Not among the pairs on the same terminal.
  scan.progress = flags.progress || (::isatty(STDERR_FILENO) != 0 && !IsOutputTerminal());
  RUTILE_ASSIGN_OR_RETURN(scan.start, ParseBytes(format, flags.key));
  RUTILE_ASSIGN_OR_RETURN(scan.end, ParseBytes(format, flags.end));
  return PrintPairs(session.client(), scan);
}

Status DoBatchPut(const KeyFlags& flags, TextFormat format, ClientSession& session) {
  return WritePairs(session.client(), {.path = flags.file,
                                       .format = format,
                                       .with_ttl = flags.with_ttl,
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
  if (swapped.swapped) {
    std::printf("swapped\n");
    return {};
  }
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
  command->add_option("--format", flags->format, "Of keys and values: text, hex or escaped")
      ->capture_default_str();
  command->callback([flags, action, exit_code] {
    // Who reads the output may go: that is an error like others then, and no end without a word.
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
  command->add_flag("--allow-empty-key", flags.allows_empty_key,
                    "The key may be the one without a byte");
}

void AddProgress(CLI::App* command, KeyFlags& flags) {
  command->add_flag("--progress", flags.progress,
                    "A line a second on standard error, terminal or not");
}

}  // namespace

void AddKeyCommands(CLI::App& app, int* exit_code) {
  const auto make = [] { return std::make_shared<KeyFlags>(); };

  auto flags = make();
  CLI::App* command = Add(app, "put", "Write a key", flags, DoPut, exit_code);
  AddKey(command, *flags);
  command->add_option("value", flags->value, "Value")->required();
  command->add_option("--ttl", flags->ttl_seconds, "Seconds until the key expires; 0: never")
      ->check(CLI::NonNegativeNumber);

  flags = make();
  command = Add(app, "get", "Read a key", flags, DoGet, exit_code);
  AddKey(command, *flags);

  flags = make();
  command = Add(app, "delete", "Delete a key", flags, DoDelete, exit_code);
  AddKey(command, *flags);

  flags = make();
  command = Add(app, "delete-range", "Delete all keys from start up to end", flags, DoDeleteRange,
                exit_code);
  command->add_option("start", flags->key, "First key to delete")->required();
  command->add_option("end", flags->end, "First key to keep")->required();
  command->add_flag("--unbounded", flags->is_unbounded,
                    "An empty start is the first key, an empty end behind the last one");

  flags = make();
  command = Add(app, "scan", "List keys in order", flags, DoScan, exit_code);
  command->add_option("start", flags->key, "First key; reverse: the first key not listed");
  command->add_option("end", flags->end, "First key not listed; reverse: the last key");
  command->add_option("--limit", flags->scan.options.limit, "Most pairs to list (default: all)")
      ->check(CLI::NonNegativeNumber);
  command->add_flag("--reverse", flags->scan.options.reverse, "From the end to the start");
  CLI::Option* key_only =
      command->add_flag("--key-only", flags->scan.options.key_only, "Without values");
  command
      ->add_flag("--ttl", flags->with_ttl,
                 "With the seconds that are left to each key as a third column; 0: for good")
      ->excludes(key_only);
  AddProgress(command, *flags);

  flags = make();
  command = Add(app, "batch-put", "Write many pairs: one a line, key, tab or space, value", flags,
                DoBatchPut, exit_code);
  command->add_option("file", flags->file, "File with the pairs; -: standard input")
      ->capture_default_str();
  command->add_flag(
      "--ttl", flags->with_ttl,
      "A third column has the seconds that each is to live, as `scan --ttl` prints it");
  AddProgress(command, *flags);

  flags = make();
  command = Add(app, "cas", "Write a key if it has an expected value", flags, DoCas, exit_code);
  AddKey(command, *flags);
  command->add_option("value", flags->value, "New value")->required();
  command->add_option("--expect", flags->expected,
                      "Value it must have; without: it must be absent");
}

}  // namespace rutile::cmd
