// Implements `rutile watch`, which prints the changes of keys. See docs/develop/watch.md.

#include <fmt/core.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/key_range.h"
#include "base/printable.h"
#include "client/client.h"
#include "client/routing/placement_client.h"
#include "cmd/backup/backup_text.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/kv/watch_printer.h"
#include "env/posix/posix_clock.h"
#include "job/blocking_watch.h"
#include "job/posix/progress_line.h"
#include "job/posix/signals.h"
#include "transfer/formats/text.h"
#include "transfer/repository/wall_times.h"

namespace rutile::cmd {
namespace {

// An idle watch looks for a signal or a closed pipe this often.
constexpr Duration kWatchStopCheckInterval = Milliseconds(100);

struct WatchFlags {
  ClientFlags client = {};
  client::WatchOptions watch = {};
  WatchPrinterOptions output = {};
  std::string prefix = {};
  std::string format = "text";
  std::string since = {};
  std::string until = {};
  std::int64_t resolved_ms = 10'000;
  bool watches_all = false;
  bool is_txn = false;
};

// Returns whether `number` is a current Unix time in seconds, milliseconds or microseconds. As a
// timestamp it would mean 1970, so the watch would print all of the history.
bool ResemblesUnixTime(std::uint64_t number) {
  return number >= 1'000'000'000 && number < 10'000'000'000'000'000;
}

// Parses a timestamp, or a time, which stands for the last timestamp of its millisecond.
Result<std::uint64_t> ParseWatchTimestamp(const std::string& flag, const std::string& text) {
  const Result<backup::RestorePoint> point = ParseRestorePoint(text);
  if (point.ok() && point.value().latest != 0 && !ResemblesUnixTime(point.value().latest) &&
      point.value() != backup::RestorePoint::End()) {
    return point.value().latest;
  }
  return Status(Code::kInvalidArgument,
                flag + " " + Printable(text) +
                    ": expected a timestamp that a watch or a commit has printed, or a time with "
                    "its zone, such as 2026-01-31T12:00:00Z" +
                    (flag == "--until" ? ", or `now`" : ". To get all keys, pass --initial"));
}

// Fills in the options that the flags give as text, apart from `--until now`.
Status ParseWatchFlags(WatchFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(flags.output.format, ParseTextFormat(flags.format));
  RUTILE_ASSIGN_OR_RETURN(const std::string prefix, ParseBytes(flags.output.format, flags.prefix));
  if (!flags.watches_all) flags.watch.range = KeyRange::WithPrefix(prefix);
  flags.watch.is_raw = !flags.is_txn;
  if (!flags.since.empty()) {
    RUTILE_ASSIGN_OR_RETURN(flags.watch.since, ParseWatchTimestamp("--since", flags.since));
    flags.watch.is_since_a_time = flags.since.find(':') != std::string::npos;
  }
  if (flags.until.empty() || flags.until == "now") return {};
  RUTILE_ASSIGN_OR_RETURN(flags.output.until, ParseWatchTimestamp("--until", flags.until));
  return {};
}

// Fixes both ends of a watch with --until, so that it cannot start above its end.
Status BoundWatch(WatchFlags& flags, client::Client& client) {
  using Begun = client::TxnResult<std::shared_ptr<client::Transaction>>;
  const Begun begun = client::Await<Begun>([&](const auto& done) { client.txn().Begin(done); });
  if (const auto* error = std::get_if<client::TxnError>(&begun)) {
    const bool is_outage = error->code == client::TxnCode::kUnavailable;
    return Status(is_outage ? Code::kUnavailable : Code::kFailedPrecondition, error->reason,
                  ToString(*error));
  }
  const std::uint64_t now = std::get<0>(begun)->start().value();
  if (flags.until == "now") flags.output.until = now;
  if (flags.watch.since == 0) flags.watch.since = now;
  if (flags.watch.since <= flags.output.until) return {};
  return Status(Code::kInvalidArgument,
                flags.since.empty()
                    ? "--until is in the past, but the watch starts now; pass an earlier --since"
                    : "--until is before --since; pass a later --until or an earlier --since");
}

// Warns if `text`, which was parsed to `timestamp`, is a wall-clock time that is unreliable.
Status CheckWatchTime(const ClientFlags& flags, const std::string& text, std::uint64_t timestamp) {
  if (text.find(':') == std::string::npos) return {};
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  const Result<codec::ClockErrors> errors = backup::FetchClockErrors(*session);
  if (!errors.ok()) {
    PrintWarning(fmt::format("cannot check whether the clocks were right at {}: {}", text,
                             errors.status().message()));
    return {};
  }
  const auto doubt =
      backup::FindTimeDoubt(errors.value(), client::PhysicalMillis(client::Timestamp(timestamp)));
  if (doubt) PrintWarning(doubt->text + "; a timestamp is always exact");
  return {};
}

// Adds the remedy in terms of this command to an error of the watch.
Status ExplainWatchError(const Status& error, const WatchFlags& flags) {
  const auto with = [&error](const char* remedy) {
    return error.WithMessage(std::string(error.message()) + "\n" + remedy);
  };
  if (error.code() == Code::kOutOfRange) {
    if (error.reason() != Reason::kBelowSafePoint) {
      return with("Start over with --initial and without --since.");
    }
    return with(
        "Start over with --initial and without --since. To resume after longer pauses, raise the "
        "setting gc-life.");
  }
  if (error.code() == Code::kResourceExhausted) {
    return with("Resume with --since and a larger --buffer-bytes.");
  }
  if (error.code() == Code::kFailedPrecondition && !flags.is_txn && !client::IsDenial(error) &&
      error.reason() != Reason::kUnsupportedByTikv) {
    return with(
        "Raw keys have timestamps only from the time of `rutile config set raw-history true`. "
        "Start over without --since and --until, with --initial to get the current keys, or pass "
        "--txn for transactional keys.");
  }
  return error;
}

// Returns whether stdout is a pipe, a socket or a terminal whose other end has been closed.
bool HasOutputLostItsReader() {
  pollfd output = {.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return ::poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

// Prints until the printer is done, a signal arrives, the reader leaves or the watch fails.
Status PrintWatch(job::BlockingWatch& watch, const WatchFlags& flags) {
  const posix::BootClock clock;
  Instant printed_at = clock.Now();
  WatchPrinter printer(flags.output, [&](std::string_view line) {
    PrintLine(line);
    printed_at = clock.Now();
  });
  job::CatchSignals();
  while (true) {
    const Result<std::optional<client::WatchBatch>> batch = watch.Next(kWatchStopCheckInterval);
    if (batch.ok() && batch.value()) printer.Add(*batch.value());
    const bool ends = !batch.ok() || printer.is_done() || !job::ThisProcess().CheckStop().ok();
    if (ends || clock.Now() - printed_at >= Milliseconds(flags.resolved_ms)) {
      printer.PrintProgress();
    }
    const Status flushed = FlushOutput();
    if (HasOutputLostItsReader()) return {};
    RUTILE_RETURN_IF_ERROR(flushed);
    if (!batch.ok()) return ExplainWatchError(batch.status(), flags);
    if (!ends) continue;
    if (printer.is_done() || flags.until.empty()) return {};
    return Status(Code::kFailedPrecondition,
                  "interrupted before --until; pass the last printed timestamp as --since to "
                  "resume");
  }
}

Status RunWatchCommand(WatchFlags flags) {
  // The process must outlive its reader, to remove the watch's GC barrier.
  ::signal(SIGPIPE, SIG_IGN);
  RUTILE_RETURN_IF_ERROR(ParseWatchFlags(flags));
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<client::Client> client,
                          OpenClient(flags.client, flags.client.ToOptions()));
  RUTILE_RETURN_IF_ERROR(CheckWatchTime(flags.client, flags.since, flags.watch.since));
  RUTILE_RETURN_IF_ERROR(CheckWatchTime(flags.client, flags.until, flags.output.until));
  if (!flags.until.empty()) RUTILE_RETURN_IF_ERROR(BoundWatch(flags, *client));
  flags.output.since = flags.watch.since;
  job::BlockingWatch watch(job::ThisProcess(), client->StartWatch(flags.watch),
                           [](const std::string& note) { job::ProgressLine().PrintNote(note); });
  return PrintWatch(watch, flags);
}

void AddWatchedKeys(CLI::App& command, WatchFlags& flags) {
  CLI::Option* prefix =
      command.add_option("prefix", flags.prefix, "Watch the keys that start with this prefix");
  CLI::Option* all =
      command.add_flag("--all", flags.watches_all, "Watch all keys")->excludes(prefix);
  command.parse_complete_callback([prefix, all] {
    if (prefix->count() == 0 && all->count() == 0) throw CLI::RequiredError("prefix, or --all,");
  });
  command.add_flag("--txn", flags.is_txn, "Watch transactional keys instead of raw keys");
}

}  // namespace

void AddWatch(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "watch", "Print the changes of the keys with a prefix, as whole commits and in order");
  const auto flags = std::make_shared<WatchFlags>();
  flags->client.AddTo(*command);
  flags->client.AddKeyspaceTo(*command);
  AddWatchedKeys(*command, *flags);
  command->add_option("--since", flags->since,
                      "Start after this printed timestamp, or this time (2026-01-31T12:00:00Z)");
  command->add_option("--until", flags->until,
                      "Exit after the changes up to this timestamp or time, or up to `now`");
  command
      ->add_option("--limit", flags->output.limit,
                   "Exit after the commit that brings the number of changes to this many")
      ->check(CLI::PositiveNumber);
  command->add_flag("--initial", flags->watch.initial, "First print all pairs as of the start");
  command->add_flag("--old", flags->watch.old_values, "Also print the value before each change");
  command->add_flag("--assume-no-raw-writes", flags->watch.assumes_no_raw_writes,
                    "Allow a feed on a TiKV with API V1, which a short raw key then crashes");
  command->add_flag("--json", flags->output.as_json, "Print one JSON object for each commit");
  AddFormat(*command, &flags->format);
  command
      ->add_option("--resolved-ms", flags->resolved_ms,
                   "Print the resolved timestamp after this long without other output")
      ->check(CLI::Range(1, 24 * 3600 * 1000))
      ->capture_default_str();
  command
      ->add_option("--buffer-bytes", flags->watch.max_buffer_bytes,
                   "Memory for changes that wait, which limits the size of a transaction")
      ->check(CLI::Range(std::size_t{1} << 20, std::size_t{64} << 30))
      ->capture_default_str();
  OnRun(*command, exit_code, [flags] { return RunWatchCommand(*flags); });
}

}  // namespace rutile::cmd
