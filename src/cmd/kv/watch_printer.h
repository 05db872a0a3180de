#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <span>
#include <string_view>

#include "client/watch.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

struct WatchPrinterOptions {
  TextFormat format = TextFormat::kText;
  bool as_json = false;
  std::uint64_t since = 0;  // The watch's `since`.
  // The output ends at this timestamp.
  std::uint64_t until = std::numeric_limits<std::uint64_t>::max();
  // The output ends with the commit that reaches this many changes, not counting the initial state.
  std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();
};

// Turns the batches of a watch into the lines of `rutile watch`, which docs/develop/watch.md
// describes.
//
// Each printed timestamp is one from which --since resumes. Transactions can share a commit
// timestamp, and no timestamp lies between those, so they are printed as one commit.
//
// Not thread-safe.
class WatchPrinter {
 public:
  // `print` receives each line without its line ending.
  WatchPrinter(const WatchPrinterOptions& options, std::function<void(std::string_view)> print);

  // Prints the changes of `batch`, and announces the start of the watch. REQUIRES: !is_done().
  void Add(const client::WatchBatch& batch);
  // Prints the resolved timestamp, unless there is none or it was the last one printed.
  void PrintProgress();

  // Returns whether `until` or `limit` has been reached.
  bool is_done() const { return resolved_ >= options_.until || count_ >= options_.limit; }

 private:
  using Changes = std::span<const client::Change>;

  void AddLive(Changes changes);
  void AddCommits(Changes changes, std::uint64_t resolved_ts);
  // Prints `changes`, and then `timestamp` unless it is zero.
  void Print(Changes changes, std::uint64_t timestamp, bool is_initial = false);

  const WatchPrinterOptions options_;
  const std::function<void(std::string_view)> print_;
  bool has_started_ = false;  // The start, which follows the initial state, has been announced.
  // Everything up to this timestamp has been printed. It is zero before the start, and in a watch
  // without timestamps.
  std::uint64_t resolved_ = 0;
  std::uint64_t last_printed_ts_ = 0;
  std::uint64_t count_ = 0;  // The number of printed changes.
};

}  // namespace rutile::cmd
