#include "cmd/stop_signals.h"

#include <atomic>
#include <csignal>

namespace rutile::cmd {

std::function<bool()> CatchStopSignals() {
  static std::atomic<bool> has_arrived = false;
  struct sigaction action = {};
  action.sa_handler = [](int) { has_arrived = true; };
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
  for (const int signal : {SIGINT, SIGTERM}) ::sigaction(signal, &action, nullptr);
  return [] { return has_arrived.load(); };
}

}  // namespace rutile::cmd
