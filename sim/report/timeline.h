#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "raft/observer.h"

namespace rutile::sim {

class TimelineGroupObserver;

// Stands for all nodes or no node where a node index is expected. Node indexes start at 0.
inline constexpr std::size_t kNoNode = SIZE_MAX;

// The observable state of one replica after a step.
struct TimelineReplica {
  bool is_up = false;  // The other fields are valid only if this is true.
  raft::Role role = raft::Role::kFollower;
  Term term = {};
  std::size_t vote = kNoNode;
  std::size_t leader = kNoNode;
  LogId base = {};
  Index applied = {};
  Index applying = {};
  Index committed = {};
  Index durable = {};
  Index submitted = {};
  Index last = {};
  Index first_resident = {};
  std::vector<raft::TermRun> runs = {};  // The last few term runs of the log, oldest first.

  friend bool operator==(const TimelineReplica&, const TimelineReplica&) = default;
};

// One event of a timeline.
struct TimelineStep {
  enum class Kind : std::uint8_t {
    kInput,    // A core handled an input.
    kStart,    // A core was created.
    kDown,     // A process exited, which stops all cores on the node.
    kFault,    // A fault was injected, or all faults ended.
    kNote,     // A comment from the caller, such as a line of a scenario.
    kVerdict,  // The violation that ended the run.
  };
  Kind kind = Kind::kInput;
  Duration at = {};
  std::size_t node = kNoNode;
  RegionId group = {};  // Zero means all groups.
  std::string text = {};
  std::optional<TimelineReplica> after = {};  // The replica's state after the step.
};

// A Raft message. `sent` and `received` are indexes into Timeline::steps.
struct TimelineMessage {
  RegionId group = {};
  std::size_t from = kNoNode;
  std::size_t to = kNoNode;
  raft::MessageType type = raft::MessageType::kAppend;
  std::string text = {};  // "Append term 2 prev 10@1 +1 commit 11 [11@2]"
  std::uint64_t sent = 0;
  std::optional<std::uint64_t> received = {};  // Nullopt if it had not arrived by the end.
};

// A condition that lasts for a range of steps, such as a fault or a process being down.
struct TimelineBand {
  std::size_t node = kNoNode;
  std::string text = {};
  bool is_down = false;
  std::uint64_t begin = 0;                // The first step.
  std::optional<std::uint64_t> end = {};  // One past the last step. Nullopt if it never ends.
};

// The events in a cluster, step by step, with everything that is needed to draw them.
struct Timeline {
  std::vector<std::string> nodes = {};
  std::vector<RegionId> groups = {};
  // The state of each replica before the first step, by group and node.
  std::map<std::pair<RegionId, std::size_t>, TimelineReplica> before = {};
  std::vector<TimelineStep> steps = {};
  std::vector<TimelineMessage> messages = {};
  std::vector<TimelineBand> bands = {};
  std::uint64_t dropped = 0;  // Steps within the window that were dropped because of max_steps.
};

// Records what the Raft cores of a cluster do, either in a fixed time window or in a sliding window
// that ends at the present. Both the time span and the number of steps bound its memory. It does
// not affect the run and draws no random numbers. Not thread-safe.
//
// An input without any effect, such as an idle tick, is not a step. A received message is matched
// with the newest identical message that was sent and not yet received. The match may be wrong
// while identical messages are in flight together. If there is no such message, the received one
// counts as a duplicate.
class TimelineRecorder {
 public:
  struct Options {
    std::vector<std::string> nodes = {};
    std::function<Duration()> now = {};  // Returns the time since the run began.
    // The start of a fixed window. If unset, the most recent `span` is kept.
    std::optional<Duration> from = {};
    Duration span = Seconds(10);
    std::size_t max_steps = 20'000;
  };
  explicit TimelineRecorder(Options options);
  ~TimelineRecorder();
  TimelineRecorder(const TimelineRecorder&) = delete;
  TimelineRecorder& operator=(const TimelineRecorder&) = delete;

  // Registers that `peer` of `group` runs on `node`, and returns the observer for its core. All
  // peers of a group share one observer, which the recorder owns.
  raft::Observer* Watch(RegionId group, PeerId peer, std::size_t node);
  // Records a fault that lasts until `until`, or until OnFaultsEnd() if that is unset.
  void OnFault(std::size_t node, const std::string& text, std::optional<Duration> until);
  // Records that all faults have ended.
  void OnFaultsEnd();
  void OnDown(std::size_t node);
  void OnUp(std::size_t node);
  void OnNote(const std::string& text);
  // Records the violation that ends the run. Nothing is recorded after it.
  void OnVerdict(const std::string& text);
  // Sets the conditions that currently hold, as (node, text) pairs. Each new condition begins a
  // band, and the band of each earlier condition that is no longer listed ends.
  void SetConditions(const std::vector<std::pair<std::size_t, std::string>>& conditions);
  // Discards all steps so far. Replica states and open bands are kept.
  void Clear();

  // Returns a copy of the timeline recorded so far.
  Timeline Take() const;

 private:
  friend class TimelineGroupObserver;  // Defined in timeline_observer.h.

  // Identifies a message by group, sender, receiver and content.
  using MessageKey = std::tuple<RegionId, std::size_t, std::size_t, std::string>;
  struct InFlight {                        // The sequence numbers of identical messages.
    std::vector<std::uint64_t> open = {};  // Sent and not yet received.
    std::uint64_t newest = 0;
  };
  struct Band {
    enum class Kind : std::uint8_t { kFault, kDown, kCondition };
    TimelineBand band = {};
    std::optional<Duration> until = {};
    Kind kind = Kind::kFault;
  };

  bool IsRecording() const;
  std::size_t NodeOf(RegionId group, PeerId peer) const;
  std::uint64_t next_step() const { return first_step_ + steps_.size(); }
  // Returns the number of the step, or nullopt if it is outside the recorded window.
  std::optional<std::uint64_t> Add(TimelineStep step);
  void FoldIntoInitialState(const TimelineStep& step);
  void Prune();
  void PruneMessages();
  void BeginBand(Band band);
  void EndBands(const std::function<bool(const Band&)>& should_end);
  static MessageKey KeyOf(const TimelineMessage& message);
  // The caller need not set `sent` and `received` in `message`.
  void OnSent(std::uint64_t step, TimelineMessage message);
  void OnReceived(std::uint64_t step, const TimelineMessage& message);

  const Options options_;
  std::map<RegionId, std::unique_ptr<TimelineGroupObserver>> observers_;
  std::map<std::pair<RegionId, PeerId>, std::size_t> node_of_;
  std::map<std::pair<RegionId, std::size_t>, TimelineReplica> before_;
  std::deque<TimelineStep> steps_;
  std::uint64_t first_step_ = 0;  // The number of the front of steps_.
  std::deque<TimelineMessage> messages_;
  std::uint64_t first_message_ = 0;         // The sequence number of the front of messages_.
  std::deque<TimelineMessage> duplicates_;  // Messages that were received a second time.
  std::map<MessageKey, InFlight> in_flight_;
  std::vector<Band> bands_;
  std::deque<Duration> dropped_at_;  // The times of the steps dropped because of max_steps.
  Duration last_at_ = {};
  bool is_finished_ = false;  // Set by OnVerdict().
};

}  // namespace rutile::sim
