#include "job/posix/signals.h"

#include <unistd.h>

#include <atomic>
#include <csignal>
#include <string_view>
#include <tuple>

namespace rutile::job {
namespace {

constexpr unsigned kStopGraceSeconds = 8;  // Docker kills a container after ten.

// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): signal handlers need them.
std::atomic<int> first_signal = 0;
std::atomic<Stop> termination_request = Stop::kInterrupt;
std::atomic<bool> is_suspended = false;
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

void HandleSignal(int signal, void (*handler)(int)) {
  struct sigaction action = {};
  ::sigaction(signal, nullptr, &action);
  if (signal == SIGHUP && action.sa_handler == SIG_IGN) return;
  action.sa_handler = handler;
  action.sa_flags = SA_RESTART | SA_NODEFER;
  ::sigaction(signal, &action, nullptr);
}

void ExitBySignal(int signal) {
  HandleSignal(signal, SIG_DFL);
  ::raise(signal);
  ::_exit(128 + signal);  // Process 1 survives its own signals.
}

void OnGraceEnded(int /*signal*/) {
  constexpr std::string_view kLine =
      "error: interrupted while waiting; part of the work may be done. Run it again to resume\n";
  // The second alarm ends the process if stderr blocks.
  HandleSignal(SIGALRM, [](int) { ExitIfInterrupted(); });
  ::alarm(1);
  std::ignore = ::write(STDERR_FILENO, kLine.data(), kLine.size());
  ExitIfInterrupted();
}

void OnStopSignal(int signal) {
  if (first_signal.exchange(signal) != 0) ExitBySignal(signal);
  if (RequestedStop() == Stop::kInterrupt) ::alarm(kStopGraceSeconds);
}

}  // namespace

void ExitOnSignals() {
  if (::getpid() != 1) return;
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) HandleSignal(signal, ExitBySignal);
}

void CatchSignals(Stop request) {
  termination_request = request;
  HandleSignal(SIGALRM, OnGraceEnded);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGUSR1}) HandleSignal(signal, OnStopSignal);
}

Stop RequestedStop() {
  const int signal = first_signal;
  if (signal == SIGINT || signal == SIGTERM) return termination_request;
  return signal == 0 && !is_suspended ? Stop::kNone : Stop::kInterrupt;
}

void SetSuspended(bool suspends) { is_suspended = suspends; }

void ExitIfInterrupted() {
  if (first_signal != 0 && RequestedStop() == Stop::kInterrupt) ExitBySignal(first_signal);
}

}  // namespace rutile::job
