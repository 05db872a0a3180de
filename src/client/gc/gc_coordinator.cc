#include "client/gc/gc_coordinator.h"

#include <atomic>
#include <utility>

namespace rutile::client {

// Alternates between waiting for the interval and running a round, on the executor.
class GcCoordinator::Loop : public std::enable_shared_from_this<Loop> {
 public:
  Loop(GcOptions options, Duration interval, Node node, Connect connect, const Clock& clock,
       Random& random, Executor& executor)
      : interval_(interval),
        node_(std::move(node)),
        executor_(executor),
        rounds_(std::move(options), std::move(connect), clock, random, executor) {}

  void ScheduleRound() {
    executor_.PostAfter(interval_, [weak = weak_from_this()] {
      if (const std::shared_ptr<Loop> self = weak.lock()) self->RunRound();
    });
  }
  void Stop() {
    is_stopped_ = true;
    rounds_.Stop();
  }

 private:
  void RunRound() {
    if (is_stopped_) return;
    if (!node_.is_coordinator()) return ScheduleRound();
    rounds_.Run([weak = weak_from_this()](const Result<GcRoundResult>& round) {
      const std::shared_ptr<Loop> self = weak.lock();
      // A round that failed because of Stop() is not reported.
      if (self == nullptr || self->is_stopped_) return;
      self->node_.on_round(round);
      self->ScheduleRound();
    });
  }

  const Duration interval_;
  const Node node_;
  Executor& executor_;
  GcRounds rounds_;
  std::atomic<bool> is_stopped_ = false;
};

GcCoordinator::GcCoordinator(GcOptions options, Duration interval, Node node, Connect connect,
                             const Clock& clock, Random& random, Executor& executor)
    : loop_(std::make_shared<Loop>(std::move(options), interval, std::move(node),
                                   std::move(connect), clock, random, executor)) {}

GcCoordinator::~GcCoordinator() { Stop(); }

void GcCoordinator::Start() { loop_->ScheduleRound(); }

void GcCoordinator::Stop() { loop_->Stop(); }

}  // namespace rutile::client
