#pragma once

namespace rutile::posix {

// Marks the calling thread as doing background work that no client waits for. Other threads preempt
// it immediately when they wake, and it never preempts them. It cannot starve: `nice`, from 0 to
// 19, sets its CPU share on a busy machine. If the system rejects the request, the thread is
// unchanged.
void RunInBackground(int nice);

}  // namespace rutile::posix
