#include "feed/outbox.h"

#include <algorithm>
#include <type_traits>
#include <variant>

namespace rutile::feed {

void Outbox::Push(Event event) {
  // Nothing may follow the end of a registration.
  if (std::holds_alternative<Ended>(event)) AppendResolved();
  Append(std::move(event));
}

void Outbox::PushRow(RegistrationId id, Row row) {
  const std::size_t bytes = MemoryOf(row);
  const auto can_extend = [&](const Queued& last) {
    const auto* rows = std::get_if<Rows>(&last.event);
    return rows != nullptr && rows->id == id && last.bytes + bytes <= context_.step_bytes();
  };
  if (queue_.empty() || !can_extend(queue_.back())) Append(Rows{.id = id});
  std::get<Rows>(queue_.back().event).rows.push_back(std::move(row));
  queue_.back().bytes += bytes;
  waiting_bytes_ += bytes;
  Reserve(bytes);
}

void Outbox::PushResolved(RegistrationId id, mvcc::Timestamp ts) {
  if (resolved_.empty()) MarkRunnable();
  resolved_[{id.request, ts}].push_back(id.region);
}

void Outbox::Reserve(std::size_t bytes) {
  bytes_ += bytes;
  context_.queued_bytes += bytes;
  if (bytes > context_.options.batch_bytes) {
    context_.largest_event_bytes = std::max(context_.largest_event_bytes, bytes);
  }
}

void Outbox::Release(std::size_t bytes) {
  bytes_ -= bytes;
  context_.queued_bytes -= bytes;
  if (context_.queued_bytes == 0) context_.largest_event_bytes = 0;
}

void Outbox::Append(Event event) {
  const std::size_t bytes = MemoryOf(event);
  queue_.push_back({.event = std::move(event), .bytes = bytes});
  waiting_bytes_ += bytes;
  Reserve(bytes);
  MarkRunnable();
}

void Outbox::AppendResolved() {
  for (auto& [key, regions] : std::exchange(resolved_, {})) {
    Append(Resolved{.request = key.first, .regions = std::move(regions), .ts = key.second});
  }
}

void Outbox::Deliver() {
  AppendResolved();
  if (sending_since_ || queue_.empty()) return;
  std::vector<Event> batch;
  while (!queue_.empty()) {
    Queued& next = queue_.front();
    if (!batch.empty() && sending_bytes_ + next.bytes > context_.step_bytes()) break;
    if (const auto* rows = std::get_if<Rows>(&next.event)) {
      rows_delivered_ += rows->rows.size();
      context_.totals.rows += rows->rows.size();
    }
    sending_bytes_ += next.bytes;
    batch.push_back(std::move(next.event));
    queue_.pop_front();
  }
  waiting_bytes_ -= sending_bytes_;
  context_.totals.bytes += sending_bytes_;
  sending_since_ = context_.Now();
  sink_->Deliver(std::move(batch));
}

void Outbox::OnDrained() {
  Release(std::exchange(sending_bytes_, 0));
  sending_since_.reset();
  MarkRunnable();
}

void Outbox::Drop(const std::set<RegistrationId>& ids) {
  const auto keeps = [&ids]<class Kind>(Kind& event) {
    if constexpr (std::is_same_v<Kind, Resolved>) {
      std::erase_if(event.regions, [&](RegionId id) { return ids.contains({event.request, id}); });
      return !event.regions.empty();
    } else {
      return std::is_same_v<Kind, Ended> || !ids.contains(event.id);
    }
  };
  AppendResolved();
  Release(std::exchange(waiting_bytes_, 0));
  for (Queued& queued : std::exchange(queue_, {})) {
    if (std::visit(keeps, queued.event)) Append(std::move(queued.event));
  }
}

std::map<RegistrationId, std::size_t> Outbox::WaitingRowBytes() const {
  std::map<RegistrationId, std::size_t> bytes;
  for (const Queued& queued : queue_) {
    if (const auto* rows = std::get_if<Rows>(&queued.event)) bytes[rows->id] += queued.bytes;
  }
  return bytes;
}

void Outbox::Disconnect(std::vector<Event> last, Status reason) {
  for (Queued& queued : queue_) {
    if (std::holds_alternative<Ended>(queued.event)) last.push_back(std::move(queued.event));
  }
  queue_.clear();
  resolved_.clear();
  Release(std::exchange(waiting_bytes_, 0));
  sink_->Disconnect(std::move(last), std::move(reason));
}

std::optional<mvcc::Timestamp> Outbox::FirstWaitingResolved() const {
  for (const Queued& queued : queue_) {
    if (const auto* resolved = std::get_if<Resolved>(&queued.event)) return resolved->ts;
  }
  return std::nullopt;
}

}  // namespace rutile::feed
