#include <fmt/core.h>
#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <limits>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "client/client.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/kv/line_editor.h"
#include "cmd/kv/lock_wait_reporter.h"
#include "cmd/kv/shell_history.h"
#include "env/posix/text_lines.h"
#include "transfer/formats/pair_lines.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::Transaction;
using client::TxnCode;
using client::TxnError;
using client::TxnResult;
using Pairs = std::vector<Transaction::Pair>;

constexpr const char* kHelp =
    "begin [pessimistic]   start a transaction, which lasts until commit or rollback\n"
    "get KEY               print the value of a key\n"
    "put KEY VALUE         set a key; the value is the rest of the line\n"
    "insert KEY VALUE      like put, but the commit fails if the key exists\n"
    "delete KEY            delete a key\n"
    "lock KEY              optimistic: fail the commit if another transaction writes the key\n"
    "                      pessimistic: wait for the lock, then print the newest value\n"
    "scan [START [END]]    print the pairs in [START, END) in key order\n"
    "rscan [START [END]]   like scan, in descending order\n"
    "commit, rollback      end the transaction\n"
    "quit                  exit, as at the end of input; uncommitted writes are discarded\n"
    "Outside a transaction, each command runs in a transaction of its own.\n";

const std::vector<std::string>& Commands() {
  static const std::vector<std::string> words = {"begin",    "commit", "delete", "exit", "get",
                                                 "help",     "insert", "lock",   "put",  "quit",
                                                 "rollback", "rscan",  "scan"};
  return words;
}

int ExitCodeOf(const TxnError& error) {
  switch (error.code) {
    case TxnCode::kUnavailable: return kExitUnreachable;
    case TxnCode::kRefused: return kExitUsage;
    default: return kExitFailed;
  }
}

// A scan fetches this many pairs first. Later pages are sized to about 4 MiB, based on the average
// pair size of the previous page.
constexpr std::size_t kFirstPageSize = 100;

std::size_t NextPageSize(const Pairs& last) {
  constexpr std::size_t kTargetBytes = std::size_t{4} << 20;
  constexpr std::size_t kMaxPairs = 4096;
  std::size_t bytes = last.size();
  for (const Transaction::Pair& pair : last) bytes += pair.first.size() + pair.second.size();
  return std::clamp<std::size_t>(kTargetBytes / (bytes / last.size()), 1, kMaxPairs);
}

struct ShellFlags {
  ClientFlags client = {};
  std::string format = "text";
  std::optional<std::size_t> limit = {};  // The maximum number of pairs per scan.
  std::string history = ShellHistory::DefaultPath();
  bool is_dry_run = false;
};

// Interprets the commands of `rutile txn` and holds the open transaction. A command outside a
// transaction runs in one of its own.
//
// Not thread-safe. Commands block until they complete.
class Shell {
 public:
  Shell(client::TxnClient& client, LockWaitReporter& waits, TextFormat format,
        const ShellFlags& flags)
      : waits_(waits), format_(format), flags_(flags), client_(client) {}
  Shell(const Shell&) = delete;
  Shell& operator=(const Shell&) = delete;

  // Runs one line and returns its exit code.
  int Run(const std::string& line) {
    waits_.Restart();
    std::istringstream words(line);
    std::string command, key, rest;
    words >> command >> key;
    std::getline(words >> std::ws, rest);
    if (command.empty()) return kExitOk;
    if (command == "help") return Print(kHelp);
    if (command == "begin") return Begin(key, rest);
    if (command == "commit") return transaction_ ? Commit() : UsageError("there is no transaction");
    if (command == "rollback") return Rollback();
    return RunInTransaction(command, key, rest);
  }
  bool is_in_transaction() const { return transaction_ != nullptr; }
  bool has_uncommitted_writes() const { return transaction_ && writes_ > 0; }

 private:
  static int Print(const std::string& text) {
    PrintText(text);
    const Status status = FlushOutput();
    return status.ok() ? kExitOk : Fail(status);
  }
  static int UsageError(const std::string& why) {
    return Fail(Status(Code::kInvalidArgument, why + "; help lists the commands"));
  }
  static int ReportError(const TxnError& error) {
    std::fflush(stdout);
    PrintError(client::ToString(error));
    return ExitCodeOf(error);
  }

  std::optional<TxnError> Start(const client::TransactionOptions& options) {
    auto begun = Await<TxnResult<std::shared_ptr<Transaction>>>(
        [&](auto done) { client_.Begin(options, std::move(done)); });
    if (auto* error = std::get_if<TxnError>(&begun)) return std::move(*error);
    transaction_ = std::get<std::shared_ptr<Transaction>>(std::move(begun));
    writes_ = 0;
    return std::nullopt;
  }
  int Begin(const std::string& kind, const std::string& rest) {
    if (transaction_) return UsageError("there is a transaction already");
    const bool is_pessimistic = kind == "pessimistic";
    if ((!kind.empty() && !is_pessimistic) || !rest.empty()) {
      return UsageError("begin takes nothing but 'pessimistic'");
    }
    if (const auto error = Start({.is_pessimistic = is_pessimistic})) return ReportError(*error);
    return Print("begun at " + ToString(transaction_->start()) + "\n");
  }
  int Commit() {
    const auto transaction = std::exchange(transaction_, nullptr);
    if (flags_.is_dry_run) {
      transaction->Rollback();
      return Print(fmt::format("dry run: would commit {} writes\n", writes_));
    }
    const auto committed = Await(*transaction, &Transaction::Commit);
    if (const auto* error = std::get_if<TxnError>(&committed)) return ReportError(*error);
    return Print("committed at " + ToString(std::get<client::Timestamp>(committed)) + "\n");
  }
  int Rollback() {
    if (!transaction_) return UsageError("there is no transaction");
    std::exchange(transaction_, nullptr)->Rollback();
    return Print("rolled back\n");
  }

  int RunInTransaction(const std::string& command, const std::string& key,
                       const std::string& rest) {
    const bool scans = command == "scan" || command == "rscan";
    const bool reads = command == "get" || scans;
    const bool writes =
        command == "put" || command == "insert" || command == "delete" || command == "lock";
    if (!reads && !writes) return UsageError("unknown command '" + command + "'");
    if (key.empty() && !scans) return UsageError(command + " needs a key");
    const bool has_value = command == "put" || command == "insert";
    if (has_value == rest.empty() && !scans) {
      return UsageError(command + (has_value ? " needs a value" : " takes nothing but a key"));
    }
    const Result<std::string> first = ParseBytes(format_, key);
    if (!first.ok()) return Fail(first.status());
    const Result<std::string> second = ParseBytes(format_, rest);
    if (!second.ok()) return Fail(second.status());

    const bool is_autocommit = !transaction_;
    if (is_autocommit) {
      if (const auto error = Start({})) return ReportError(*error);
    }
    if (writes && command != "lock") ++writes_;
    const int code = Execute(command, first.value(), second.value());
    if (!is_autocommit) return code;
    if (code == kExitOk && writes) return Commit();
    transaction_ = nullptr;
    return code;
  }

  int Execute(const std::string& command, const std::string& key, const std::string& value) {
    if (command == "get") return Get(key);
    if (command == "scan") return Scan(key, value, /*is_reverse=*/false);
    if (command == "rscan") return Scan(key, value, /*is_reverse=*/true);
    if (command == "lock" && transaction_->is_pessimistic()) return Lock(key);
    if (command == "put") transaction_->Put(key, value);
    if (command == "insert") transaction_->Insert(key, value);
    if (command == "delete") transaction_->Delete(key);
    if (command == "lock") transaction_->LockKeys({key});
    return kExitOk;
  }
  int Get(const std::string& key) {
    const auto found = Await(*transaction_, &Transaction::Get, key);
    if (const auto* error = std::get_if<TxnError>(&found)) return ReportError(*error);
    const auto& value = std::get<std::optional<std::string>>(found);
    if (!value) return Fail(Status(Code::kNotFound, "key not found: " + FormatBytes(format_, key)));
    return Print(FormatBytes(format_, *value) + "\n");
  }
  int Lock(const std::string& key) {
    // A store does not report the lock's holder while a request waits. The first attempt is
    // therefore short, so that `waits_` can name the holder before the long wait.
    const Duration first_wait = std::min<Duration>(Milliseconds(500), timeout_ / 2);
    const std::vector<std::string> keys = {key};
    auto locked =
        Await(*transaction_, &Transaction::Lock, keys, client::LockOptions{.wait = first_wait});
    const auto* first = std::get_if<TxnError>(&locked);
    if (first != nullptr && first->code == TxnCode::kLocked) {
      locked = Await(*transaction_, &Transaction::Lock, keys,
                     client::LockOptions{.wait = timeout_ - first_wait});
    }
    if (const auto* error = std::get_if<TxnError>(&locked)) return ReportError(*error);
    const auto& pairs = std::get<Transaction::Pairs>(locked);
    if (pairs.empty()) return Print("locked\n");
    return Print("locked\t" + FormatBytes(format_, pairs.begin()->second) + "\n");
  }
  // Prints the range page by page. All pages come from the transaction's snapshot.
  int Scan(std::string start, std::string end, bool is_reverse) {
    const auto scan = is_reverse ? &Transaction::ReverseScan : &Transaction::Scan;
    std::size_t remaining = flags_.limit.value_or(std::numeric_limits<std::size_t>::max());
    for (std::size_t page = kFirstPageSize; remaining > 0;) {
      page = std::min(page, remaining);
      const auto found = Await(*transaction_, scan, start, end, page);
      if (const auto* error = std::get_if<TxnError>(&found)) return ReportError(*error);
      const Pairs& pairs = std::get<Pairs>(found);
      std::string text;
      for (const auto& [key, value] : pairs) {
        text += FormatBytes(format_, key) + "\t" + FormatBytes(format_, value) + "\n";
      }
      if (const int code = Print(text); code != kExitOk || pairs.size() < page) return code;
      remaining -= page;
      page = NextPageSize(pairs);
      if (is_reverse) {
        end = pairs.back().first;
      } else {
        start = pairs.back().first + '\0';
      }
    }
    return kExitOk;
  }

  LockWaitReporter& waits_;
  const TextFormat format_;
  const ShellFlags& flags_;
  const Duration timeout_ = Milliseconds(flags_.client.timeout_ms);
  client::TxnClient& client_;
  std::shared_ptr<Transaction> transaction_;
  std::size_t writes_ = 0;  // The writes that the open transaction has buffered.
};

bool IsQuit(const std::string& line) { return line == "quit" || line == "exit"; }

const char* PromptOf(const Shell& shell) {
  return shell.is_in_transaction() ? "txn> " : "rutile> ";
}

// If the input can be rewound, checks that all of it is readable before any command runs.
Status CheckLines(posix::TextLines& lines) {
  if (!lines.Rewind()) return {};
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines.Next());
    if (!line) break;
  }
  lines.Rewind();
  return {};
}

// Runs the lines of stdin. After an error, input from a terminal continues, but a script stops.
int RunLines(Shell& shell, TextFormat format) {
  const bool is_terminal = ::isatty(STDIN_FILENO) != 0;
  const auto lines = posix::TextLines::Open("-", LoneCrOf(format), MaxLineBytes(format));
  const Status status = lines.ok() ? CheckLines(*lines.value()) : lines.status();
  if (!status.ok()) return Fail(status);
  while (true) {
    if (is_terminal) {
      std::fputs(PromptOf(shell), stdout);
      std::fflush(stdout);
    }
    const Result<std::optional<std::string>> line = lines.value()->Next();
    if (!line.ok()) return Fail(line.status());
    if (!line.value() || IsQuit(*line.value())) return kExitOk;
    const int code = shell.Run(*line.value());
    if (code != kExitOk && !is_terminal) return code;
  }
}

// Runs an interactive session with line editing and history.
int RunInteractive(Shell& shell, const std::string& history_file) {
  ShellHistory history(history_file);
  // The shell works without a history file, so errors with it are only warnings.
  const Result<std::vector<std::string>> earlier = history.Load();
  bool is_persistent = earlier.ok();
  if (!is_persistent) PrintWarning(earlier.status().message());
  LineEditor editor(Commands(), is_persistent ? earlier.value() : std::vector<std::string>());
  while (const auto line = editor.Read(PromptOf(shell))) {
    // Tab completion leaves a trailing space.
    const std::string typed = line->substr(0, line->find_last_not_of(' ') + 1);
    if (history.ShouldRecord(typed)) {
      editor.AddToHistory(typed);
      if (Status status = is_persistent ? history.Add(typed) : Status(); !status.ok()) {
        PrintWarning(status.message());
        is_persistent = false;
      }
    }
    if (IsQuit(typed)) break;
    shell.Run(*line);
  }
  return kExitOk;
}

Status RunShell(const ShellFlags& flags, int* exit_code) {
  // Report a closed output pipe as an error, so that a script does not die silently halfway.
  ::signal(SIGPIPE, SIG_IGN);
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.format));
  client::ClientOptions options = flags.client.ToOptions();
  // Wait for the secondary keys too, so that no locks remain once "committed" is printed.
  options.txn.await_all_keys = true;
  LockWaitReporter waits(format, options.txn.timeout);
  options.txn.on_wait = [&waits](const client::BlockingLock& lock) { waits.OnWait(lock); };
  RUTILE_ASSIGN_OR_RETURN(const auto client, OpenClient(flags.client, std::move(options)));
  Shell shell(client->txn(), waits, format, flags);
  const bool is_typed = ::isatty(STDIN_FILENO) != 0;
  *exit_code = is_typed && IsOutputTerminal() ? RunInteractive(shell, flags.history)
                                              : RunLines(shell, format);
  if (*exit_code != kExitOk || !shell.has_uncommitted_writes()) return {};
  const std::string loss = "the transaction was not committed, and nothing of it is written";
  if (!is_typed)
    return Status(Code::kFailedPrecondition,
                  loss + ": the input ended before its commit or rollback");
  PrintWarning(loss);
  return {};
}

}  // namespace

void AddTxn(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<ShellFlags>();
  CLI::App* command = app.add_subcommand(
      "txn", "Run transactions interactively or from standard input; type `help` for the commands");
  flags->client.AddTo(*command);
  flags->client.AddKeyspaceTo(*command);
  AddFormat(*command, &flags->format);
  command->add_option("--limit", flags->limit, "Maximum number of pairs per scan (default: all)")
      ->check(CLI::PositiveNumber);
  command->add_option("--history", flags->history, "Command history file; /dev/null disables it")
      ->envname("RUTILE_HISTORY")
      ->capture_default_str();
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags, exit_code] { return RunShell(*flags, exit_code); });
}

}  // namespace rutile::cmd
