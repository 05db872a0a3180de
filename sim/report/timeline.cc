#include "sim/report/timeline.h"

#include <algorithm>

#include "sim/report/timeline_observer.h"

namespace rutile::sim {

TimelineRecorder::TimelineRecorder(Options options) : options_(std::move(options)) {}
TimelineRecorder::~TimelineRecorder() = default;

bool TimelineRecorder::IsRecording() const {
  if (is_finished_) return false;
  if (!options_.from) return true;
  const Duration now = options_.now();
  return now >= *options_.from && now < *options_.from + options_.span;
}

raft::Observer* TimelineRecorder::Watch(RegionId group, PeerId peer, std::size_t node) {
  node_of_[{group, peer}] = node;
  std::unique_ptr<TimelineGroupObserver>& observer = observers_[group];
  if (observer == nullptr) observer = std::make_unique<TimelineGroupObserver>(*this, group);
  return observer.get();
}

std::size_t TimelineRecorder::NodeOf(RegionId group, PeerId peer) const {
  const auto found = node_of_.find({group, peer});
  return found == node_of_.end() ? kNoNode : found->second;
}

std::optional<std::uint64_t> TimelineRecorder::Add(TimelineStep step) {
  // A recovering node runs ahead in simulated time while other nodes lag behind. Keep the times of
  // the steps monotonic.
  step.at = last_at_ = std::max(last_at_, options_.now());
  EndBands([&](const Band& band) { return band.until && *band.until <= step.at; });
  if (!IsRecording()) {
    const bool is_before_window = !is_finished_ && options_.from && step.at < *options_.from;
    if (is_before_window) FoldIntoInitialState(step);
    return std::nullopt;
  }
  steps_.push_back(std::move(step));
  Prune();
  return next_step() - 1;
}

// Applies a step that is not kept to the replica states that precede the first step.
void TimelineRecorder::FoldIntoInitialState(const TimelineStep& step) {
  if (step.after) before_[{step.group, step.node}] = *step.after;
  if (step.kind != TimelineStep::Kind::kDown) return;
  for (auto& [where, replica] : before_) {
    if (where.second == step.node) replica = {};
  }
}

void TimelineRecorder::Prune() {
  const Duration now = steps_.back().at;
  const auto is_old = [&](const TimelineStep& step) {
    return !options_.from && step.at + options_.span < now;
  };
  while (is_old(steps_.front()) || steps_.size() > options_.max_steps) {
    if (!is_old(steps_.front())) dropped_at_.push_back(steps_.front().at);
    FoldIntoInitialState(steps_.front());
    steps_.pop_front();
    ++first_step_;
  }
  while (!dropped_at_.empty() && !options_.from && dropped_at_.front() + options_.span < now) {
    dropped_at_.pop_front();
  }
  PruneMessages();
  while (!duplicates_.empty() && *duplicates_.front().received < first_step_)
    duplicates_.pop_front();
  std::erase_if(bands_,
                [&](const Band& band) { return band.band.end && *band.band.end <= first_step_; });
}

void TimelineRecorder::PruneMessages() {
  while (!messages_.empty() && messages_.front().sent < first_step_) {
    const auto found = in_flight_.find(KeyOf(messages_.front()));
    if (found != in_flight_.end()) {
      std::erase(found->second.open, first_message_);
      if (found->second.newest <= first_message_) in_flight_.erase(found);
    }
    messages_.pop_front();
    ++first_message_;
  }
}

TimelineRecorder::MessageKey TimelineRecorder::KeyOf(const TimelineMessage& message) {
  return {message.group, message.from, message.to, message.text};
}

void TimelineRecorder::OnSent(std::uint64_t step, TimelineMessage message) {
  const std::uint64_t number = first_message_ + messages_.size();
  InFlight& equal = in_flight_[KeyOf(message)];
  equal.open.push_back(number);
  equal.newest = number;
  message.sent = step;
  messages_.push_back(std::move(message));
}

void TimelineRecorder::OnReceived(std::uint64_t step, const TimelineMessage& message) {
  const auto found = in_flight_.find(KeyOf(message));
  if (found == in_flight_.end()) return;  // It was sent before the first step.
  InFlight& equal = found->second;
  if (!equal.open.empty()) {
    messages_[equal.open.back() - first_message_].received = step;
    equal.open.pop_back();
    return;
  }
  TimelineMessage copy = messages_[equal.newest - first_message_];
  copy.received = step;
  duplicates_.push_back(std::move(copy));
}

void TimelineRecorder::BeginBand(Band band) {
  if (is_finished_) return;
  band.band.begin = next_step();
  bands_.push_back(std::move(band));
}

void TimelineRecorder::EndBands(const std::function<bool(const Band&)>& should_end) {
  if (is_finished_) return;
  for (Band& band : bands_) {
    if (!band.band.end && should_end(band)) band.band.end = next_step();
  }
}

void TimelineRecorder::OnFault(std::size_t node, const std::string& text,
                               std::optional<Duration> until) {
  BeginBand({.band = {.node = node, .text = text}, .until = until, .kind = Band::Kind::kFault});
  Add({.kind = TimelineStep::Kind::kFault, .node = node, .text = text});
}

void TimelineRecorder::OnFaultsEnd() {
  EndBands([](const Band& band) { return band.kind == Band::Kind::kFault; });
  Add({.kind = TimelineStep::Kind::kFault, .text = "all faults are over"});
}

void TimelineRecorder::OnDown(std::size_t node) {
  BeginBand({.band = {.node = node, .text = "down", .is_down = true}, .kind = Band::Kind::kDown});
  Add({.kind = TimelineStep::Kind::kDown, .node = node, .text = "is down"});
}

void TimelineRecorder::OnUp(std::size_t node) {
  EndBands(
      [&](const Band& band) { return band.kind == Band::Kind::kDown && band.band.node == node; });
}

void TimelineRecorder::OnNote(const std::string& text) {
  Add({.kind = TimelineStep::Kind::kNote, .text = text});
}

void TimelineRecorder::OnVerdict(const std::string& text) {
  if (is_finished_) return;
  for (const auto& [group, observer] : observers_) observer->OnRunAborted();
  Add({.kind = TimelineStep::Kind::kVerdict, .text = text});
  is_finished_ = true;
}

void TimelineRecorder::SetConditions(
    const std::vector<std::pair<std::size_t, std::string>>& conditions) {
  const auto still_holds = [&](const Band& band) {
    return std::find(conditions.begin(), conditions.end(),
                     std::pair(band.band.node, band.band.text)) != conditions.end();
  };
  EndBands(
      [&](const Band& band) { return band.kind == Band::Kind::kCondition && !still_holds(band); });
  for (const auto& [node, text] : conditions) {
    const bool is_known = std::any_of(bands_.begin(), bands_.end(), [&](const Band& band) {
      return band.kind == Band::Kind::kCondition && !band.band.end && band.band.node == node &&
             band.band.text == text;
    });
    if (!is_known) {
      BeginBand({.band = {.node = node, .text = text}, .kind = Band::Kind::kCondition});
    }
  }
}

void TimelineRecorder::Clear() {
  for (; !steps_.empty(); steps_.pop_front(), ++first_step_) FoldIntoInitialState(steps_.front());
  dropped_at_.clear();
  duplicates_.clear();
  PruneMessages();
}

Timeline TimelineRecorder::Take() const {
  Timeline out{.nodes = options_.nodes, .before = before_, .dropped = dropped_at_.size()};
  for (const auto& [group, observer] : observers_) out.groups.push_back(group);
  out.steps.assign(steps_.begin(), steps_.end());
  const auto add = [&](TimelineMessage message) {
    message.sent -= first_step_;
    if (message.received) *message.received -= first_step_;
    out.messages.push_back(std::move(message));
  };
  for (const TimelineMessage& message : messages_) add(message);
  for (const TimelineMessage& message : duplicates_) {
    if (message.sent >= first_step_) add(message);
  }
  for (const Band& band : bands_) {
    if (band.band.end && *band.band.end <= first_step_) continue;
    TimelineBand shown = band.band;
    shown.begin = std::max(shown.begin, first_step_) - first_step_;
    if (shown.end) *shown.end -= first_step_;
    out.bands.push_back(std::move(shown));
  }
  return out;
}

}  // namespace rutile::sim
