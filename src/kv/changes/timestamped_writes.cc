#include "kv/changes/timestamped_writes.h"

#include <string>

#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "store/busy_backoff.h"

namespace rutile::kv {

void WriteWithTimestamp(store::RegionAccess& store, TimestampedWrites* writes,
                        const store::RequestHeader& header, store::Command command,
                        store::WriteDone done) {
  if (writes != nullptr) return writes->Write(header, std::move(command), std::move(done));
  command.is_import = false;
  store.Write(header, std::move(command), std::move(done));
}

void TimestampedWrites::Write(const store::RequestHeader& header, store::Command command,
                              store::WriteDone done) {
  if (command.is_import && !raw_writes_.Admit(header.region, command, &done)) return;
  if (is_supported()) return WriteTimestamped(header, std::move(command), std::move(done));
  // A watch would never learn of a write that wrongly has no timestamp.
  Pending write{.header = header, .command = std::move(command), .done = std::move(done)};
  deps_.refresh_version([this, write = std::move(write)](const Status& status) mutable {
    if (!status.ok()) {
      return write.done(store::RegionError(store::BusyError(
          "the write needs the cluster version: " + std::string(status.message()))));
    }
    deps_.executor.Dispatch([this, write = std::move(write)]() mutable {
      WriteWithTimestamp(deps_.store, is_supported() ? this : nullptr, write.header,
                         std::move(write.command), std::move(write.done));
    });
  });
}

void TimestampedWrites::WriteTimestamped(const store::RequestHeader& header, store::Command command,
                                         store::WriteDone done) {
  const std::size_t bytes = command.size_bytes();
  Pending write{
      .header = header, .command = std::move(command), .done = std::move(done), .bytes = bytes};
  if (PinLeadership(write.header)) return Register(std::move(write));
  // A read waits for an election as a write does, and fails with the error that the client needs.
  store::RequestHeader probe = header;
  probe.from_follower = false;
  deps_.store.Read(probe, [this, write = std::move(write)](
                              const store::ReadView*, const store::RegionError* error) mutable {
    if (error != nullptr) return write.done(*error);
    if (!PinLeadership(write.header)) return write.done(store::RegionError(store::StaleCommand()));
    Register(std::move(write));
  });
}

bool TimestampedWrites::PinLeadership(store::RequestHeader& header) const {
  const std::optional<store::LeaseState> state = deps_.store.GetLeaseState(header.region);
  if (!state || !state->is_leader) return false;
  if (!header.term.IsZero() && header.term != state->term) return false;
  if (header.epoch && *header.epoch != state->region->epoch) return false;
  header.term = state->term;
  header.epoch = state->region->epoch;
  return true;
}

void TimestampedWrites::Register(Pending write) {
  bool is_first = false;
  const char* refusal = nullptr;
  {
    const AbortOnException guard("registering a timestamped write");
    MutexLock lock(mutex_);
    is_first = waiting_writes_ == 0;
    if (write.command.is_import) DropExpiredFences();
    if (write.command.is_import && fences_.contains(write.header.region)) {
      refusal = "raw keys in this region are being deleted";
    } else if (!is_first && (waiting_writes_ >= options_.max_writes ||
                             waiting_bytes_ + write.bytes > options_.max_bytes)) {
      refusal = "too many writes are waiting for a timestamp from placement";
    } else {
      ++waiting_writes_;
      waiting_bytes_ += write.bytes;
      write.sequence = ++last_sequence_;
      in_progress_[write.header.region].emplace(write.sequence, last_timestamp_);
      queue_.push_back(std::exchange(write, {}));
    }
  }
  if (refusal != nullptr) {
    return write.done(
        store::RegionError(store::ServerIsBusy{.reason = refusal, .backoff = store::kBusyBackoff}));
  }
  if (is_first) RequestTimestamps();
}

bool TimestampedWrites::TryFenceImports(RegionId region, std::weak_ptr<const void> fence) {
  MutexLock lock(mutex_);
  DropExpiredFences();
  fences_.emplace(region, std::move(fence));
  return !in_progress_.contains(region);
}

void TimestampedWrites::DropExpiredFences() {
  std::erase_if(fences_, [](const auto& one) { return one.second.expired(); });
}

void TimestampedWrites::RequestTimestamps() {
  // A lost batch would hold back its regions' resolved timestamps and all later writes for good.
  const AbortOnException guard("requesting timestamps for writes");
  std::vector<Pending> batch;
  {
    MutexLock lock(mutex_);
    batch.swap(queue_);
  }
  const auto count = static_cast<std::uint32_t>(batch.size());
  RUTILE_SOMETIMES(count > 1, "kv: several writes share a request for timestamps");
  deps_.timestamps(count, [this, batch = std::move(batch)](Result<mvcc::Timestamp> last) mutable {
    deps_.executor.Dispatch([this, batch = std::move(batch), last = std::move(last)]() mutable {
      Propose(std::move(batch), last);
    });
  });
}

void TimestampedWrites::Propose(std::vector<Pending> batch, const Result<mvcc::Timestamp>& last) {
  const AbortOnException guard("proposing timestamped writes");
  if (last.ok()) {
    std::uint64_t previous = last.value().value() - batch.size();
    MutexLock lock(mutex_);
    last_timestamp_ = last.value();
    for (Pending& write : batch) {
      in_progress_.at(write.header.region).at(write.sequence) = mvcc::Timestamp(previous);
      write.command.timestamp = ++previous;
    }
  }
  std::size_t bytes = 0;
  for (Pending& write : batch) {
    bytes += write.bytes;
    store::WriteDone done = [this, region = write.header.region, sequence = write.sequence,
                             done = std::move(write.done)](store::WriteOutcome outcome) mutable {
      Unregister(region, sequence);
      done(std::move(outcome));
    };
    if (last.ok()) {
      deps_.store.Write(write.header, std::move(write.command), std::move(done));
    } else {
      done(store::RegionError(store::ServerIsBusy{
          .reason = "the write needs a timestamp: " + std::string(last.status().message()),
          .backoff = store::kBusyBackoff}));
    }
  }
  {
    MutexLock lock(mutex_);
    waiting_writes_ -= batch.size();
    waiting_bytes_ -= bytes;
    if (waiting_writes_ == 0) return;
  }
  // A direct call could recurse without end, because the TSO may respond immediately.
  deps_.executor.Post([this] { RequestTimestamps(); });
}

void TimestampedWrites::Unregister(RegionId region, std::uint64_t sequence) {
  MutexLock lock(mutex_);
  const auto writes = in_progress_.find(region);
  writes->second.erase(sequence);
  if (writes->second.empty()) in_progress_.erase(writes);
}

std::map<RegionId, mvcc::Timestamp> TimestampedWrites::Bounds() const {
  std::map<RegionId, mvcc::Timestamp> bounds;
  MutexLock lock(mutex_);
  for (const auto& [region, writes] : in_progress_) {
    bounds.emplace_hint(bounds.end(), region, writes.begin()->second);
  }
  return bounds;
}

}  // namespace rutile::kv
