#include "job/process.h"

#include <algorithm>

namespace rutile::job {

Status Process::CheckStop() const {
  if (stop() != Stop::kInterrupt) return {};
  return Status(Code::kFailedPrecondition, Reason::kInterrupted, "interrupted by a signal");
}

Status Process::Sleep(Duration time) {
  const Instant end = Now() + time;
  while (Now() < end && CheckStop().ok()) {
    NewEvent()->Wait(std::min(end - Now(), Milliseconds(100)));
  }
  return CheckStop();
}

Process::Thread Process::Every(Duration interval, std::function<void()> task) {
  const std::shared_ptr<Event> ended = NewEvent();
  Thread thread = StartThread(/*is_worker=*/false, [ended, interval, task = std::move(task)] {
    while (!ended->Wait(interval)) task();
  });
  return {ended.get(), [ended, thread](void*) mutable {
            ended->Set();
            thread = nullptr;
          }};
}

}  // namespace rutile::job
