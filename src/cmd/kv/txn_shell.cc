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
#include "cmd/kv/pair_lines.h"
#include "cmd/kv/shell_history.h"
#include "cmd/text.h"
#include "env/posix/text_lines.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::Transaction;
using client::TxnCode;
using client::TxnError;
using client::TxnResult;
using Pairs = std::vector<Transaction::Pair>;

constexpr const char* kHelp =
    "begin [pessimistic]   a transaction; what comes until commit or rollback is in it\n"
    "get KEY               its value\n"
    "put KEY VALUE         the value is the rest of the line\n"
    "insert KEY VALUE      the same; the commit fails if the key exists\n"
    "delete KEY\n"
    "lock KEY              the commit fails if somebody else writes it meanwhile; in a "
    "pessimistic\n"
    "                      transaction nobody can: waits for the key, and shows its newest value\n"
    "scan [START [END]]    pairs in order, END not included\n"
    "rscan [START [END]]   the same pairs from the last one down\n"
    "commit, rollback\n"
    "quit                  or the end of the input; what is not committed is not written\n"
    "Outside of a transaction a command is one of its own.\n";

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

// A scan asks for so many pairs first, and then for as many like the last ones as make a few MiB.
constexpr std::size_t kFirstPage = 100;

std::size_t NextPage(const Pairs& last) {
  constexpr std::size_t kBytes = std::size_t{4} << 20;
  constexpr std::size_t kMost = 4096;
  std::size_t bytes = last.size();
  for (const Transaction::Pair& pair : last) bytes += pair.first.size() + pair.second.size();
  return std::clamp<std::size_t>(kBytes / (bytes / last.size()), 1, kMost);
}

// Carries out lines. Each gives its exit code.
class Shell {
 public:
  // `timeout`: of each command.
  Shell(client::TxnClient& client, LockWaits& waits, TextFormat format, Duration timeout,
        std::optional<std::size_t> limit)
      : waits_(waits), format_(format), timeout_(timeout), limit_(limit), client_(client) {}
  Shell(const Shell&) = delete;
  Shell& operator=(const Shell&) = delete;

  int Run(const std::string& line) {
    waits_.Restart();
    std::istringstream words(line);
    std::string command, key, rest;
    words >> command >> key;
    std::getline(words >> std::ws, rest);
    if (command.empty()) return kExitOk;
    if (command == "help") return Say(kHelp);
    if (command == "begin") return Begin(key, rest);
    if (command == "commit") return transaction_ ? Commit() : Refuse("there is no transaction");
    if (command == "rollback") return Rollback();
    return InTransaction(command, key, rest);
  }
  bool is_in_transaction() const { return transaction_ != nullptr; }
  // The last line has been read: what is not committed is not written.
  void End() {
    if (!transaction_ || !has_written_) return;
    std::fputs("warning: the transaction was not committed, and nothing of it is written\n",
               stderr);
  }

 private:
  static int Say(const std::string& text) {
    std::fwrite(text.data(), 1, text.size(), stdout);
    const Status status = FlushOutput();
    return status.ok() ? kExitOk : Fail(status);
  }
  static int Refuse(const std::string& why) {
    return Fail(Status(Code::kInvalidArgument, why + "; help lists the commands"));
  }
  static int Report(const TxnError& error) {
    std::fflush(stdout);
    PrintError(client::ToString(error));
    return ExitCodeOf(error);
  }

  std::optional<TxnError> Start(const client::TransactionOptions& options) {
    auto begun = Await<TxnResult<std::shared_ptr<Transaction>>>(
        [&](auto done) { client_.Begin(options, std::move(done)); });
    if (auto* error = std::get_if<TxnError>(&begun)) return std::move(*error);
    transaction_ = std::get<std::shared_ptr<Transaction>>(std::move(begun));
    has_written_ = false;
    return std::nullopt;
  }
  int Begin(const std::string& kind, const std::string& rest) {
    if (transaction_) return Refuse("there is a transaction already");
    const bool is_pessimistic = kind == "pessimistic";
    if ((!kind.empty() && !is_pessimistic) || !rest.empty()) {
      return Refuse("begin takes nothing but 'pessimistic'");
    }
    if (const auto error = Start({.is_pessimistic = is_pessimistic})) return Report(*error);
    return Say("begun at " + ToString(transaction_->start()) + "\n");
  }
  int Commit() {
    const auto transaction = std::exchange(transaction_, nullptr);
    const auto committed = Await(*transaction, &Transaction::Commit);
    if (const auto* error = std::get_if<TxnError>(&committed)) return Report(*error);
    return Say("committed at " + ToString(std::get<client::Timestamp>(committed)) + "\n");
  }
  int Rollback() {
    if (!transaction_) return Refuse("there is no transaction");
    std::exchange(transaction_, nullptr)->Rollback();
    return Say("rolled back\n");
  }

  int InTransaction(const std::string& command, const std::string& key, const std::string& rest) {
    const bool scans = command == "scan" || command == "rscan";
    const bool reads = command == "get" || scans;
    const bool writes =
        command == "put" || command == "insert" || command == "delete" || command == "lock";
    if (!reads && !writes) return Refuse("unknown command '" + command + "'");
    if (key.empty() && !scans) return Refuse(command + " needs a key");
    const bool has_value = command == "put" || command == "insert";
    if (has_value == rest.empty() && !scans) {
      return Refuse(command + (has_value ? " needs a value" : " takes nothing but a key"));
    }
    const Result<std::string> first = ParseBytes(format_, key);
    if (!first.ok()) return Fail(first.status());
    const Result<std::string> second = ParseBytes(format_, rest);
    if (!second.ok()) return Fail(second.status());

    const bool is_own = !transaction_;
    if (is_own) {
      if (const auto error = Start({})) return Report(*error);
    }
    has_written_ |= writes && command != "lock";
    const int code = Do(command, first.value(), second.value());
    if (!is_own) return code;
    if (code == kExitOk && writes) return Commit();
    transaction_ = nullptr;
    return code;
  }

  int Do(const std::string& command, const std::string& key, const std::string& value) {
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
    if (const auto* error = std::get_if<TxnError>(&found)) return Report(*error);
    const auto& value = std::get<std::optional<std::string>>(found);
    if (!value) return Fail(Status(Code::kNotFound, "key not found: " + FormatBytes(format_, key)));
    return Say(FormatBytes(format_, *value) + "\n");
  }
  int Lock(const std::string& key) {
    // A store that lets it wait says nothing meanwhile: after a first look `waits_` knows for whom.
    const Duration look = std::min<Duration>(Milliseconds(500), timeout_ / 2);
    const std::vector<std::string> keys = {key};
    auto locked = Await(*transaction_, &Transaction::Lock, keys, client::LockOptions{.wait = look});
    const auto* first = std::get_if<TxnError>(&locked);
    if (first != nullptr && first->code == TxnCode::kLocked) {
      locked = Await(*transaction_, &Transaction::Lock, keys,
                     client::LockOptions{.wait = timeout_ - look});
    }
    if (const auto* error = std::get_if<TxnError>(&locked)) return Report(*error);
    const auto& pairs = std::get<Transaction::Pairs>(locked);
    if (pairs.empty()) return Say("locked\n");
    return Say("locked\t" + FormatBytes(format_, pairs.begin()->second) + "\n");
  }
  // Page by page, all of one moment.
  int Scan(std::string start, std::string end, bool is_reverse) {
    const auto scan = is_reverse ? &Transaction::ReverseScan : &Transaction::Scan;
    std::size_t left = limit_.value_or(std::numeric_limits<std::size_t>::max());
    for (std::size_t page = kFirstPage; left > 0;) {
      page = std::min(page, left);
      const auto found = Await(*transaction_, scan, start, end, page);
      if (const auto* error = std::get_if<TxnError>(&found)) return Report(*error);
      const Pairs& pairs = std::get<Pairs>(found);
      std::string text;
      for (const auto& [key, value] : pairs) {
        text += FormatBytes(format_, key) + "\t" + FormatBytes(format_, value) + "\n";
      }
      if (const int code = Say(text); code != kExitOk || pairs.size() < page) return code;
      left -= page;
      page = NextPage(pairs);
      if (is_reverse) {
        end = pairs.back().first;
      } else {
        start = pairs.back().first + '\0';
      }
    }
    return kExitOk;
  }

  LockWaits& waits_;
  const TextFormat format_;
  const Duration timeout_;
  const std::optional<std::size_t> limit_;  // Of a scan.
  client::TxnClient& client_;
  std::shared_ptr<Transaction> transaction_;
  bool has_written_ = false;  // The transaction: nothing that anybody sees yet.
};

bool IsEnd(const std::string& line) { return line == "quit" || line == "exit"; }

const char* PromptOf(const Shell& shell) {
  return shell.is_in_transaction() ? "txn> " : "rutile> ";
}

// Finds what cannot be read before anything is carried out, where the text can be read twice.
Status CheckLines(posix::TextLines& lines) {
  if (!lines.Rewind()) return {};
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines.Next());
    if (!line) break;
  }
  lines.Rewind();
  return {};
}

// Carries out the lines of standard input, to the end. People go on after a mistake; a script ends
// with it.
int RunLines(Shell& shell, TextFormat format) {
  const bool is_terminal = ::isatty(STDIN_FILENO) != 0;
  const auto lines = posix::TextLines::Open("-", LoneCrOf(format));
  const Status status = lines.ok() ? CheckLines(*lines.value()) : lines.status();
  if (!status.ok()) return Fail(status);
  while (true) {
    if (is_terminal) {
      std::fputs(PromptOf(shell), stdout);
      std::fflush(stdout);
    }
    const Result<std::optional<std::string>> line = lines.value()->Next();
    if (!line.ok()) return Fail(line.status());
    if (!line.value() || IsEnd(*line.value())) return kExitOk;
    const int code = shell.Run(*line.value());
    if (code != kExitOk && !is_terminal) return code;
  }
}

// Carries out what is typed at a terminal.
int RunInteractive(Shell& shell, const std::string& history_file) {
  ShellHistory history(history_file);
  // A shell without one is still a shell.
  const auto complain = [](const Status& status) {
    std::fprintf(stderr, "warning: %s\n", std::string(status.message()).c_str());
  };
  const Result<std::vector<std::string>> earlier = history.Load();
  bool is_kept = earlier.ok();
  if (!is_kept) complain(earlier.status());
  LineEditor editor(Commands(), is_kept ? earlier.value() : std::vector<std::string>());
  while (const auto line = editor.Read(PromptOf(shell))) {
    // A completed word has a space behind it.
    const std::string typed = line->substr(0, line->find_last_not_of(' ') + 1);
    if (history.IsWanted(typed)) {
      editor.Remember(typed);
      if (Status status = is_kept ? history.Add(typed) : Status(); !status.ok()) {
        complain(status);
        is_kept = false;
      }
    }
    if (IsEnd(typed)) break;
    shell.Run(*line);
  }
  return kExitOk;
}

int RunShell(Shell& shell, TextFormat format, const std::string& history_file) {
  const bool has_user = ::isatty(STDIN_FILENO) != 0 && ::isatty(STDOUT_FILENO) != 0;
  return has_user ? RunInteractive(shell, history_file) : RunLines(shell, format);
}

struct ShellFlags {
  ClientFlags client = {};
  std::string format = "text";
  std::optional<std::size_t> limit = {};
  std::string history = ShellHistory::DefaultPath();
};

}  // namespace

void AddTxn(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<ShellFlags>();
  CLI::App* command = app.add_subcommand(
      "txn", "Transactions, by commands that are typed or on standard input; one is help");
  flags->client.AddTo(*command);
  flags->client.AddKeyspaceTo(*command);
  command->add_option("--format", flags->format, "Of keys and values: text, hex or escaped")
      ->capture_default_str();
  command->add_option("--limit", flags->limit, "Most pairs that a scan lists (default: all)")
      ->check(CLI::PositiveNumber);
  command
      ->add_option("--history", flags->history,
                   "File of the lines that were typed; /dev/null keeps none")
      ->envname("RUTILE_HISTORY")
      ->capture_default_str();
  command->callback([flags, exit_code] {
    // Who reads the output may go, and a script is not to end in its middle without a word.
    ::signal(SIGPIPE, SIG_IGN);
    const Result<TextFormat> format = ParseTextFormat(flags->format);
    if (!format.ok()) {
      *exit_code = Fail(format.status());
      return;
    }
    client::ClientOptions options = flags->client.ToOptions();
    // Who has been told that it is committed finds no locks of it.
    options.txn.await_all_keys = true;
    const Duration timeout = options.txn.timeout;
    LockWaits waits(format.value(), timeout);
    options.txn.on_wait = [&waits](const client::LockInTheWay& lock) { waits.OnWait(lock); };
    const auto client = OpenClient(flags->client, std::move(options));
    if (!client.ok()) {
      *exit_code = Fail(client.status());
      return;
    }
    Shell shell(client.value()->txn(), waits, format.value(), timeout, flags->limit);
    *exit_code = RunShell(shell, format.value(), flags->history);
    if (*exit_code == kExitOk) shell.End();
  });
}

}  // namespace rutile::cmd
