#pragma once

#include "base/status.h"

namespace rutile {

// The call or the stream on which a client waits for a response. Thread-safe.
class Interruptible {
 public:
  virtual ~Interruptible() = default;
  // Ends it with `status` instead of a response. As after a timeout, the client cannot tell whether
  // its requests take effect. They go on, and their responses are dropped.
  virtual void Interrupt(const Status& status) = 0;
};

}  // namespace rutile
