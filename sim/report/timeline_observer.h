#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/report/timeline.h"

namespace rutile::sim {

// Observes the Raft cores of one group and adds a step to a TimelineRecorder for each input, with a
// description of the input and its effects. Not thread-safe.
class TimelineGroupObserver final : public raft::Observer {
 public:
  // `recorder` must outlive this observer.
  TimelineGroupObserver(TimelineRecorder& recorder, RegionId group)
      : recorder_(recorder), group_(group) {}

  void OnStart(const raft::CoreView& view, const raft::HardState& hard_state) override;
  void OnInput(const raft::CoreView& view, const raft::CoreInput& input) override;
  void OnChange(const raft::CoreView&, raft::CoreChange) override {}
  void OnProgress(const raft::CoreView&, PeerId, Index, Index) override {}
  void OnFinish(const raft::CoreView& view, const raft::Effects& effects) override;
  void OnLetGo(const raft::CoreView& view) override;
  // Records a step for each input that a core was still handling when the run ended.
  void OnRunAborted();

 private:
  struct Replica {
    TimelineReplica now = {};
    bool is_in_input = false;                      // True between OnInput() and OnFinish().
    std::string input = {};                        // A description of the current input.
    std::optional<TimelineMessage> received = {};  // Set if the input is a message.
  };

  TimelineReplica CaptureState(const raft::CoreView& view) const;
  std::string NameOf(PeerId peer) const;
  TimelineMessage Show(const raft::Message& message) const;
  std::string Show(const raft::HardState& state) const;
  std::string Show(const raft::LogWrite& write) const;
  // Describes the effects of an input.
  std::string DescribeEffects(const TimelineReplica& before, const TimelineReplica& after,
                              const raft::Effects& effects) const;
  std::optional<std::uint64_t> Add(PeerId peer, TimelineStep::Kind kind, const std::string& text);

  TimelineRecorder& recorder_;
  const RegionId group_;
  std::map<PeerId, Replica> replicas_;
};

}  // namespace rutile::sim
