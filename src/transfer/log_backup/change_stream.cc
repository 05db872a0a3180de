#include "transfer/log_backup/change_stream.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace rutile::backup {
namespace {

std::size_t QueuedBytesOf(const client::Change& change) {
  return sizeof change + change.key.size() + change.end_key.size() + change.value.size();
}

}  // namespace

bool ChangeStream::Read(Duration wait) {
  if (!error_.ok()) return false;
  Result<std::optional<client::WatchBatch>> batch = watch_.Next(wait);
  error_ = batch.status();
  if (!batch.ok() || !batch.value()) return false;
  transfer_time_ += batch.value()->transfer_time;
  resolved_ = std::max(resolved_, batch.value()->resolved_ts);
  for (client::Change& change : batch.value()->changes) {
    bytes_ += QueuedBytesOf(change);
    changes_.push_back(std::move(change));
  }
  return true;
}

bool ChangeStream::ReadAhead() {
  const Instant end = process_.Now() + Milliseconds(50);
  while (bytes_ < max_bytes_ && process_.Now() < end && Read(Milliseconds(5))) {
  }
  return bytes_ < max_bytes_;
}

Status ChangeStream::Await(std::uint64_t timestamp, Duration timeout, const char* why) {
  transfer_time_ = {};
  for (const Instant deadline = process_.Now() + timeout; resolved_ < timestamp;) {
    RUTILE_RETURN_IF_ERROR(error_);
    RUTILE_RETURN_IF_ERROR(process_.CheckStop());
    if (process_.Now() >= deadline + transfer_time_) {
      return Status(
          Code::kDeadlineExceeded,
          fmt::format("the change feed {}; see `rutile status`, or give a longer --timeout-ms",
                      why));
    }
    Read(Milliseconds(100));
  }
  return {};
}

Status ChangeStream::AwaitEstablished(Duration timeout) {
  return Await(position_, timeout, "has not started in time");
}

Result<client::WatchBatch> ChangeStream::Take(std::uint64_t until, Duration timeout) {
  RUTILE_RETURN_IF_ERROR(
      Await(position_ + 1, timeout,
            "does not advance, because a transaction is still running or a region is unavailable"));
  position_ = std::min(until, resolved_);
  client::WatchBatch batch{.resolved_ts = position_};
  std::vector<client::Change> remainders;
  while (!changes_.empty() && changes_.front().commit_ts <= position_) {
    bytes_ -= QueuedBytesOf(changes_.front());
    client::Change& change = batch.changes.emplace_back(std::move(changes_.front()));
    changes_.pop_front();
    if (change.kind != client::Change::Kind::kGap || change.last_ts <= until) continue;
    remainders.push_back(change);
    remainders.back().commit_ts = until + 1;
    change.last_ts = until;
  }
  for (client::Change& remainder : remainders) {
    bytes_ += QueuedBytesOf(remainder);
    const auto place = std::ranges::upper_bound(changes_, until, {}, &client::Change::commit_ts);
    changes_.insert(place, std::move(remainder));
  }
  return batch;
}

}  // namespace rutile::backup
