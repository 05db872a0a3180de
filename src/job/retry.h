#pragma once

#include "base/backoff.h"
#include "base/status.h"
#include "client/routing/placement_client.h"
#include "job/process.h"

namespace rutile::job {

// Returns whether an error may pass by itself. That includes an undetermined write, because the
// writes of a job can be repeated.
inline bool IsTransient(const Status& status) {
  const Code code = status.code();
  return (code == Code::kUnavailable || code == Code::kDeadlineExceeded || code == Code::kIoError ||
          code == Code::kResourceExhausted) &&
         !client::IsOtherCluster(status);
}

// Returns whether an error concerns the job or its connection, and so says nothing about the data.
inline bool EndsJob(const Status& status) {
  return status.reason() == Reason::kInterrupted || client::IsDenial(status) ||
         client::IsOtherCluster(status);
}

// Calls `attempt` again after each transient error, with a backoff, until `budget` has passed or
// the job is interrupted. Returns the result of the last attempt.
template <class Attempt>
Status Retry(Process& process, Duration budget, const Attempt& attempt,
             Backoff backoff = {Milliseconds(20), Seconds(1)}) {
  const Instant deadline = process.Now() + budget;
  while (true) {
    Status status = attempt();
    if (!IsTransient(status) || process.Now() >= deadline) return status;
    SeededRandom random(process.NewSeed());
    RUTILE_RETURN_IF_ERROR(process.Sleep(backoff.Next(random)));
  }
}

}  // namespace rutile::job
