#pragma once

namespace rutile::posix {

// The calling thread does work that no client waits for. Any other thread that wakes may take its
// processor at once, and it never takes theirs. It cannot starve: `nice`, from 0 to 19, sets its
// share of a busy machine. A system that refuses this leaves the thread as it is.
void RunInBackground(int nice);

}  // namespace rutile::posix
