#include "cmd/kv/watch_printer.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace rutile::cmd {
namespace {

client::Change WatchedPut(std::uint64_t commit_ts, std::string key, std::string value = "v") {
  return {.key = std::move(key), .value = std::move(value), .commit_ts = commit_ts};
}

// Returns the output of a watch that ends after `batches`.
std::string WatchOutput(const WatchPrinterOptions& options,
                        const std::vector<client::WatchBatch>& batches) {
  std::string output;
  WatchPrinter printer(options, [&](std::string_view line) { output.append(line) += '\n'; });
  for (const client::WatchBatch& batch : batches) {
    if (!printer.is_done()) printer.Add(batch);
  }
  printer.PrintProgress();
  return output;
}

client::WatchBatch ThreeWatchedPuts() {
  client::WatchBatch batch{.changes = {WatchedPut(5, "a"), WatchedPut(5, "b"), WatchedPut(8, "c")},
                           .resolved_ts = 9};
  batch.changes[1].start_ts = 4;
  return batch;
}

TEST(WatchPrinter, NoTimestampSeparatesTransactionsWithTheSameCommitTimestamp) {
  EXPECT_EQ(WatchOutput({}, {{.resolved_ts = 1}, {.resolved_ts = 2}, ThreeWatchedPuts()}),
            "resolved\t1\nput\ta\tv\nput\tb\tv\ncommit\t5\nput\tc\tv\ncommit\t8\nresolved\t9\n");
}

TEST(WatchPrinter, TheLastTimestampNeverCoversAnOmittedChange) {
  const std::string first = "put\ta\tv\nput\tb\tv\ncommit\t5\n";
  EXPECT_EQ(WatchOutput({.limit = 1}, {ThreeWatchedPuts()}), first);
  EXPECT_EQ(WatchOutput({.until = 5}, {ThreeWatchedPuts()}), first);
  EXPECT_EQ(WatchOutput({.until = 7}, {ThreeWatchedPuts()}), first + "resolved\t7\n");
}

TEST(WatchPrinter, AnIncompleteInitialStateHasNoTimestamp) {
  const client::WatchBatch part{.changes = {WatchedPut(0, "a")}, .is_initial = true};
  EXPECT_EQ(WatchOutput({.since = 3}, {part}), "initial\ta\tv\n");
  EXPECT_EQ(WatchOutput({.since = 3, .limit = 1}, {part, {.is_initial = true, .resolved_ts = 3}}),
            "initial\ta\tv\nresolved\t3\n");
}

TEST(WatchPrinter, ARangeChangeThatBeganEarlierDoesNotMoveTheTimestampBack) {
  const client::Change gap{
      .kind = client::Change::Kind::kGap, .key = "a", .commit_ts = 2, .last_ts = 20};
  EXPECT_EQ(WatchOutput({.since = 6}, {{.changes = {gap}, .resolved_ts = 7}}),
            "gap\ta\t\tlast=20\ncommit\t7\n");
}

TEST(WatchPrinter, ALiveWatchAnnouncesItsStartOnce) {
  const client::WatchBatch batch{.changes = {WatchedPut(0, "a"), WatchedPut(0, "b")}};
  EXPECT_EQ(WatchOutput({.limit = 1}, {{}, {}, batch}), "live\nput\ta\tv\n");
}

TEST(WatchPrinter, KeysAndValuesCannotForgeLinesOrColumns) {
  client::Change change = WatchedPut(2, "Zürich\t\\", "\ncommit\t9\x1b");
  change.old_value = "\xff";
  change.expires_at = 77;
  const client::WatchBatch batch{.changes = {change}, .resolved_ts = 2};
  EXPECT_EQ(WatchOutput({}, {batch}),
            "put\tZürich\\x09\\\\\t\\x0acommit\\x099\\x1b\told=\\xff\texpires=77\ncommit\t2\n");
  EXPECT_EQ(WatchOutput({.as_json = true}, {batch}),
            R"({"timestamp":"2","changes":[{"op":"put","key":"Zürich\t\\",)"
            R"("value":"\ncommit\t9\u001b","old_value_hex":"ff","expires_at":77}]})"
            "\n");
}

}  // namespace
}  // namespace rutile::cmd
