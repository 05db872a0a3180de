#pragma once

#include "job/process.h"

namespace rutile::job {

// Lets SIGINT, SIGTERM and SIGHUP end the process even if it is process 1 of a container, which
// gets only the signals that it handles.
void ExitOnSignals();

// Turns SIGINT and SIGTERM into `request`, and SIGHUP and SIGUSR1 into Stop::kInterrupt. Under
// nohup, SIGHUP stays ignored. A second signal ends the process. So does an interruption that takes
// more than eight seconds, which is safe because every job can resume after a kill.
void CatchSignals(Stop request = Stop::kInterrupt);
Stop RequestedStop();
// While this is set, RequestedStop() is kInterrupt without a signal. The job can then be run again.
void SetSuspended(bool suspends);

// If a signal has interrupted the job, ends the process as that signal would have. Shells and
// supervisors tell an interruption from a failure that way.
void ExitIfInterrupted();

}  // namespace rutile::job
