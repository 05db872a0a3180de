#include "transfer/log_backup/change_stream.h"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

namespace rutile::backup {
namespace {

std::size_t QueuedBytesOf(const client::Change& change) {
  return sizeof change + change.key.size() + change.end_key.size() + change.value.size();
}

}  // namespace

struct ChangeStream::State : std::enable_shared_from_this<State> {
  // Asks for the next batch, unless there is a reason not to. REQUIRES: `mutex` is held, which
  // keeps the watch alive. The watch never calls back from within Next().
  void ReadAhead() {
    if (watch == nullptr || is_reading || !error.ok() || bytes >= max_bytes) return;
    is_reading = true;
    watch->Next([self = shared_from_this()](Result<client::WatchBatch> batch) {
      self->OnBatch(std::move(batch));
    });
  }

  void OnBatch(Result<client::WatchBatch> batch) {
    const std::lock_guard lock(mutex);
    is_reading = false;
    if (batch.ok()) {
      is_established = true;
      resolved = std::max(resolved, batch.value().resolved_ts);
      for (client::Change& change : batch.value().changes) {
        bytes += QueuedBytesOf(change);
        changes.push_back(std::move(change));
      }
    } else {
      error = batch.status();
    }
    ReadAhead();
    changed.notify_all();
  }

  std::mutex mutex;  // Guards the fields below.
  std::condition_variable changed;
  client::Watch* watch = nullptr;  // Null once the stream has been destroyed.
  std::size_t max_bytes = 0;
  bool is_reading = false;
  bool is_established = false;
  std::deque<client::Change> changes;  // Sorted by commit_ts.
  std::size_t bytes = 0;
  std::uint64_t resolved = 0;
  Status error;
};

ChangeStream::ChangeStream(std::shared_ptr<client::Watch> watch, std::uint64_t since,
                           std::size_t max_bytes)
    : watch_(std::move(watch)), state_(std::make_shared<State>()), position_(since) {
  const std::lock_guard lock(state_->mutex);
  state_->watch = watch_.get();
  state_->max_bytes = max_bytes;
  state_->ReadAhead();
}

ChangeStream::~ChangeStream() {
  const std::lock_guard lock(state_->mutex);
  state_->watch = nullptr;
}

Status ChangeStream::AwaitEstablished(Duration timeout) {
  State& state = *state_;
  std::unique_lock lock(state.mutex);
  state.changed.wait_for(lock, timeout, [&] { return state.is_established || !state.error.ok(); });
  if (state.is_established) return {};  // Take() reports a later error after the changes before it.
  RUTILE_RETURN_IF_ERROR(state.error);
  return Status(Code::kDeadlineExceeded,
                "the change feed has not started in time; see `rutile status`, or give a longer "
                "--timeout-ms");
}

Result<client::WatchBatch> ChangeStream::Take(std::uint64_t until, Duration timeout) {
  State& state = *state_;
  std::unique_lock lock(state.mutex);
  state.changed.wait_for(lock, timeout,
                         [&] { return state.resolved > position_ || !state.error.ok(); });
  if (state.resolved <= position_) {
    RUTILE_RETURN_IF_ERROR(state.error);
    return Status(Code::kDeadlineExceeded,
                  "the change feed does not advance, because a transaction is still running or a "
                  "region is unavailable; see `rutile status`, or give a longer --timeout-ms");
  }
  position_ = std::min(until, state.resolved);
  client::WatchBatch batch{.resolved_ts = position_};
  std::vector<client::Change> remainders;
  while (!state.changes.empty() && state.changes.front().commit_ts <= position_) {
    state.bytes -= QueuedBytesOf(state.changes.front());
    client::Change& change = batch.changes.emplace_back(std::move(state.changes.front()));
    state.changes.pop_front();
    if (change.kind != client::Change::Kind::kGap || change.last_ts <= until) continue;
    remainders.push_back(change);
    remainders.back().commit_ts = until + 1;
    change.last_ts = until;
  }
  for (client::Change& remainder : remainders) {
    state.bytes += QueuedBytesOf(remainder);
    const auto place =
        std::ranges::upper_bound(state.changes, until, {}, &client::Change::commit_ts);
    state.changes.insert(place, std::move(remainder));
  }
  state.ReadAhead();
  return batch;
}

bool ChangeStream::IsFull() const {
  const std::lock_guard lock(state_->mutex);
  return state_->bytes >= state_->max_bytes;
}

}  // namespace rutile::backup
