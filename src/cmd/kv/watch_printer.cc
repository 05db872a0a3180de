#include "cmd/kv/watch_printer.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "base/json.h"
#include "transfer/formats/pair_json.h"

namespace rutile::cmd {
namespace {

using ChangeKind = client::Change::Kind;

const char* NameOfChangeKind(ChangeKind kind) {
  switch (kind) {
    case ChangeKind::kPut: return "put";
    case ChangeKind::kDelete: return "delete";
    case ChangeKind::kDeleteRange: return "delete-range";
    case ChangeKind::kGap: return "gap";
  }
  RUTILE_UNREACHABLE();
}

bool IsRangeChange(const client::Change& change) {
  return change.kind == ChangeKind::kDeleteRange || change.kind == ChangeKind::kGap;
}

std::string FormatChangeLine(const client::Change& change, TextFormat format, bool is_initial) {
  std::string line =
      is_initial && !IsRangeChange(change) ? "initial" : NameOfChangeKind(change.kind);
  line += '\t' + FormatColumn(format, change.key);
  if (IsRangeChange(change)) {
    line += '\t' + FormatColumn(format, change.end_key);
    if (change.last_ts != 0) line += fmt::format("\tlast={}", change.last_ts);
    return line;
  }
  if (change.kind == ChangeKind::kPut) line += '\t' + FormatColumn(format, change.value);
  if (change.old_value) line += "\told=" + FormatColumn(format, *change.old_value);
  if (change.expires_at != 0) line += fmt::format("\texpires={}", change.expires_at);
  return line;
}

nlohmann::ordered_json ChangeToJson(const client::Change& change, TextFormat format) {
  nlohmann::ordered_json json = {{"op", NameOfChangeKind(change.kind)}};
  if (IsRangeChange(change)) {
    SetBytesField(json, "start", format, change.key);
    SetBytesField(json, "end", format, change.end_key);
    if (change.last_ts != 0) json["last_timestamp"] = std::to_string(change.last_ts);
    return json;
  }
  SetBytesField(json, "key", format, change.key);
  if (change.kind == ChangeKind::kPut) SetBytesField(json, "value", format, change.value);
  if (change.old_value) SetBytesField(json, "old_value", format, *change.old_value);
  if (change.expires_at != 0) json["expires_at"] = change.expires_at;
  if (change.start_ts != 0) json["start_timestamp"] = std::to_string(change.start_ts);
  return json;
}

}  // namespace

WatchPrinter::WatchPrinter(const WatchPrinterOptions& options,
                           std::function<void(std::string_view)> print)
    : options_(options), print_(std::move(print)) {}

void WatchPrinter::Add(const client::WatchBatch& batch) {
  if (batch.is_initial && !batch.changes.empty()) Print(batch.changes, 0, /*is_initial=*/true);
  if (batch.resolved_ts != 0) {
    AddCommits(batch.is_initial ? Changes() : Changes(batch.changes), batch.resolved_ts);
  } else if (!batch.is_initial) {
    AddLive(batch.changes);
  }
}

void WatchPrinter::AddLive(Changes changes) {
  if (!std::exchange(has_started_, true)) Print({}, 0);
  for (std::size_t i = 0; i < changes.size() && !is_done(); ++i, ++count_) {
    Print(changes.subspan(i, 1), 0);
  }
}

void WatchPrinter::AddCommits(Changes changes, std::uint64_t resolved_ts) {
  while (!changes.empty() && count_ < options_.limit) {
    // A range change may have begun below a timestamp that has been printed, and repeating such a
    // timestamp would make a resumed watch skip it or repeat others.
    const std::uint64_t floor = std::min(std::max(resolved_, options_.since) + 1, resolved_ts);
    const std::uint64_t timestamp = std::max(changes.front().commit_ts, floor);
    if (timestamp > options_.until) break;
    const auto end = std::ranges::find_if(
        changes, [timestamp](const client::Change& next) { return next.commit_ts > timestamp; });
    const Changes commit(changes.begin(), end);
    Print(commit, timestamp);
    resolved_ = timestamp;
    count_ += commit.size();
    changes = changes.subspan(commit.size());
  }
  if (count_ < options_.limit) resolved_ = std::min(resolved_ts, options_.until);
  if (!std::exchange(has_started_, true)) PrintProgress();
}

void WatchPrinter::PrintProgress() {
  if (resolved_ > last_printed_ts_) Print({}, resolved_);
}

void WatchPrinter::Print(Changes changes, std::uint64_t timestamp, bool is_initial) {
  last_printed_ts_ = timestamp;
  if (options_.as_json) {
    using Json = nlohmann::ordered_json;
    Json json = {{"timestamp", timestamp != 0 ? Json(std::to_string(timestamp)) : Json()}};
    if (is_initial) json["initial"] = true;
    Json& list = json["changes"] = Json::array();
    for (const client::Change& one : changes) list.push_back(ChangeToJson(one, options_.format));
    print_(DumpJson(json));
    return;
  }
  for (const client::Change& one : changes) {
    print_(FormatChangeLine(one, options_.format, is_initial));
  }
  if (timestamp != 0) {
    print_(fmt::format("{}\t{}", changes.empty() ? "resolved" : "commit", timestamp));
  } else if (changes.empty()) {
    print_("live");
  }
}

}  // namespace rutile::cmd
