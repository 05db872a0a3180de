#include "cmd/sim/sim_run.h"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>

#include "base/printable.h"
#include "cmd/commands.h"
#include "cmd/sim/sim_totals.h"
#include "env/posix/posix_clock.h"
#include "sim/checkers/history.h"
#include "sim/minimize.h"

namespace rutile::cmd {
namespace {

using sim::RunFile;
using sim::SimulationOptions;
using sim::SimulationOutcome;

unsigned long long Number(std::uint64_t value) { return value; }

SimReport ReportOf(std::uint64_t seed, const SimulationOutcome& outcome) {
  SimReport report{.seed = seed,
                   .violations = outcome.violations,
                   .counts = {{"runs", 1},
                              {"events", outcome.events},
                              {"calls of registers", outcome.calls},
                              {"timestamps asked for", outcome.timestamps},
                              {"transactions committed", outcome.transactions.committed},
                              {"transactions failed", outcome.transactions.failed},
                              {"transactions undetermined", outcome.transactions.undetermined},
                              {"clients died", outcome.transactions.died},
                              {"queries checked", outcome.sql.queries},
                              {"imports", outcome.sql.imports},
                              {"feed changes", outcome.feeds.changes},
                              {"feed resolved timestamps", outcome.feeds.resolved},
                              {"feed resumes", outcome.feeds.resumes},
                              {"feed snapshot reads", outcome.feeds.reads},
                              {"feed disconnects", outcome.feeds.disconnects},
                              {"TTL reads", outcome.ttl_reads},
                              {"layouts checked", outcome.drills.layouts},
                              {"outages survived", outcome.drills.survived_outages},
                              {"outages refused", outcome.drills.fatal_outages},
                              {"failovers timed", outcome.drills.link_faults},
                              {"unsatisfiable rules", outcome.drills.unsatisfiable_rules},
                              {"safe points", outcome.safe_points},
                              {"facts compared", outcome.facts},
                              {"trace events", outcome.trace_events},
                              {"elements of sets", outcome.set_elements},
                              {"states compared", outcome.states},
                              {"changes of members", outcome.member_changes},
                              {"transfers", outcome.transfers},
                              {"processes started", outcome.boots}},
                   .probes = outcome.probes,
                   .trace_hash = outcome.trace_hash,
                   .state_hash = outcome.state_hash,
                   .simulated = outcome.simulated,
                   .service = outcome.service,
                   .settled = outcome.settled,
                   .recovery = outcome.recovery};
  for (std::size_t i = 0; i < outcome.faults.size(); ++i) {
    if (outcome.faults[i] > 0) {
      report.faults[std::string(sim::kFaultKinds[i].name)] = outcome.faults[i];
    }
  }
  return report;
}

// Returns the start of the first violation without its time and numbers, which differ between runs
// that fail in the same way.
std::string FailureSignature(const SimReport& report) {
  if (report.violations.empty()) return {};
  std::string what = report.violations.front();
  if (what.starts_with("at ")) what.erase(0, std::min(what.find(": ") + 2, what.size()));
  std::erase_if(what, [](unsigned char c) { return std::isdigit(c) != 0; });
  return what.substr(0, 40);
}

// Runs a simulation in a separate process, because it may crash.
SimReport RunInSubprocess(const RunFile& run) {
  SimReport result;
  SimJobs jobs(1, [&](std::uint64_t) {
    auto options = sim::DrawOptionsWith(run.seed, run.settings);
    if (!options.ok()) return SimReport();
    options.value().script = run.script;
    return RunSimulation(run, options.value());
  });
  bool given = false;
  jobs.RunAll(
      [&]() -> std::optional<std::uint64_t> {
        return std::exchange(given, true) ? std::nullopt : std::optional(run.seed);
      },
      [&](const SimReport& report) { result = report; });
  return result;
}

SimSettings SettingsOf(std::uint64_t seed, const SeedBatch& batch) {
  const auto own = batch.seed_settings.find(seed);
  SimSettings settings = own == batch.seed_settings.end() ? SimSettings() : own->second;
  settings.insert(settings.end(), batch.settings.begin(), batch.settings.end());
  return settings;
}

SimReport RunSeed(std::uint64_t seed, const SeedBatch& batch) {
  const auto options = sim::DrawOptionsWith(seed, SettingsOf(seed, batch));
  if (!options.ok()) return {.seed = seed, .violations = {options.status().ToString()}};
  SimReport report = RunSimulation({.seed = seed}, options.value());
  if (batch.twice_every > 0 && seed % batch.twice_every == 0) {
    const SimReport again = RunSimulation({.seed = seed}, options.value());
    if (again.trace_hash != report.trace_hash || again.state_hash != report.state_hash) {
      report.violations.emplace_back("the same seed gave two different runs");
    }
    report.counts["runs"] += 1;
    report.counts["runs compared"] += 1;
  }
  return report;
}

// While an instance exists, a failed check (base/check.h) calls `handler` before the process
// aborts. The handler runs on the failing thread, with the state of the simulation intact.
class ScopedAbortHandler {
 public:
  explicit ScopedAbortHandler(std::function<void()> handler) {
    handler_ = std::move(handler);
    previous_ = std::signal(SIGABRT, [](int) {
      std::signal(SIGABRT, SIG_DFL);  // An abort inside the handler ends the process.
      handler_();
    });
  }
  ~ScopedAbortHandler() {
    std::signal(SIGABRT, previous_);
    handler_ = nullptr;
  }
  ScopedAbortHandler(const ScopedAbortHandler&) = delete;
  ScopedAbortHandler& operator=(const ScopedAbortHandler&) = delete;

 private:
  static inline std::function<void()> handler_;
  void (*previous_)(int) = SIG_DFL;
};

}  // namespace

Status WriteText(const std::string& path, const std::string& text) {
  std::ofstream out(path, std::ios::binary | std::ios::trunc);
  out << text;
  out.close();
  if (out) return {};
  return Status(Code::kIoError, path + ": cannot be written");
}

SimReport RunSimulation(const RunFile& run, const SimulationOptions& options,
                        const RunOutputs& outputs) {
  sim::Simulation simulation(run.seed, options);
  const sim::SimulationReporter* picture = nullptr;
  std::unique_ptr<ScopedAbortHandler> on_abort;
  if (!outputs.html.empty()) {
    auto observer = std::make_unique<sim::SimulationReporter>(outputs.window);
    picture = observer.get();
    simulation.Observe(std::move(observer));
    on_abort = std::make_unique<ScopedAbortHandler>([&] {
      const std::string why = "the process aborted because a check failed; see its error output";
      const Status written =
          WriteText(outputs.html, picture->Page(run.seed, {why}, outputs.repeat));
      std::fprintf(stderr, "%s\n",
                   written.ok() ? outputs.html.c_str() : written.ToString().c_str());
    });
  }
  SimReport report = ReportOf(run.seed, simulation.Run());
  on_abort.reset();
  const auto write = [&](const std::string& path, const std::string& text) {
    const Status written = WriteText(path, text);
    if (!written.ok()) report.violations.push_back(written.ToString());
  };
  if (picture != nullptr) {
    write(outputs.html, picture->Page(run.seed, report.violations, outputs.repeat));
  }
  if (!outputs.history.empty()) {
    const auto& calls = simulation.registers().history();
    write(outputs.history, outputs.history.ends_with(".json") ? sim::HistoryAsJson(calls)
                                                              : sim::HistoryAsEdn(calls));
  }
  return report;
}

std::string ReproCommand(std::uint64_t seed, const SimSettings& settings) {
  std::string line = fmt::format("rutile sim --seed {}", seed);
  for (const auto& [name, value] : settings) line += fmt::format(" --set {}={}", name, value);
  return line;
}

void PrintReport(const SimReport& report, const std::string& repeat) {
  std::uint64_t faults = 0;
  for (const auto& [kind, count] : report.faults) faults += count;
  const auto count = [&](const char* name) {
    const auto found = report.counts.find(name);
    return Number(found == report.counts.end() ? 0 : found->second);
  };
  std::printf(
      "seed %llu %s: %.1f simulated seconds, %llu faults, %llu starts, %llu calls, %llu "
      "timestamps; trace %016llx, state %016llx\n",
      Number(report.seed), report.violations.empty() ? "passed" : "FAILED",
      ToSeconds(report.simulated), Number(faults), count("processes started"),
      count("calls of registers"), count("timestamps asked for"), Number(report.trace_hash),
      Number(report.state_hash));
  for (const std::string& what : report.violations) {
    // A binary key would cut the message short at its first NUL byte.
    const bool is_binary = what.find('\0') != std::string::npos;
    std::printf("  %s\n", (is_binary ? Printable(what, 4 * what.size() + 3) : what).c_str());
  }
  if (!report.violations.empty()) std::printf("  repeat: %s\n", repeat.c_str());
  std::fflush(stdout);
}

int RunSeedBatch(const SeedBatch& batch) {
  const posix::PosixClock clock;
  const Instant begin = clock.Now();
  SimTotals totals;
  if (batch.requires_all_probes) totals.AddProbesOfThisProcess();
  SimJobs jobs(batch.jobs, [&](std::uint64_t seed) { return RunSeed(seed, batch); });
  std::size_t given = 0;
  std::uint64_t fresh = 0;
  const auto next = [&]() -> std::optional<std::uint64_t> {
    if (given < batch.given.size()) return batch.given[given++];
    const bool more = (batch.count == 0 ? batch.time.has_value() : fresh < batch.count) &&
                      (!batch.time || clock.Now() - begin < *batch.time);
    return more ? std::optional(batch.first + fresh++) : std::nullopt;
  };
  Instant last_report = begin;
  std::uint64_t done = 0;
  jobs.RunAll(next, [&](const SimReport& report) {
    totals.Add(report);
    ++done;
    if (!report.violations.empty()) {
      PrintReport(report, ReproCommand(report.seed, SettingsOf(report.seed, batch)));
    }
    if (clock.Now() - last_report < Seconds(30)) return;
    last_report = clock.Now();
    std::printf("after %.0f s: %llu seeds, %llu failed\n", ToSeconds(last_report - begin),
                Number(done), Number(totals.failed()));
    std::fflush(stdout);
  });
  totals.Print(clock.Now() - begin, batch.jobs);
  if (batch.print_probes) totals.PrintProbes();
  if (batch.requires_all_probes && totals.CountUnreachedProbes() > 0) {
    std::printf("coverage FAILED: %zu probes were never reached\n", totals.CountUnreachedProbes());
    return kExitFailed;
  }
  return totals.failed() == 0 ? kExitOk : kExitFailed;
}

int MinimizeRun(const RunFile& run, const std::string& out) {
  const SimReport whole = RunInSubprocess(run);
  const std::string kind = FailureSignature(whole);
  if (kind.empty()) {
    std::printf("seed %llu passes: there is nothing to minimize\n", Number(run.seed));
    return kExitOk;
  }
  PrintReport(whole, ReproCommand(run.seed, run.settings));
  std::printf("minimizing %zu faults\n", run.script.size());
  const auto fails = [&](const RunFile& candidate) {
    return FailureSignature(RunInSubprocess(candidate)) == kind;
  };
  const auto progress = [](const std::string& line) { PrintNow("  " + line); };
  const sim::MinimizeResult found = sim::Minimize(run, {.fails = fails, .progress = progress});
  const std::string text = ToString(found.run);
  const Status written = WriteText(out, text);
  if (!written.ok()) return Fail(written);
  std::printf("the shortest of %llu runs that still fails:\n%s", Number(found.runs), text.c_str());
  PrintReport(RunInSubprocess(found.run), "rutile sim --script " + out);
  return kExitFailed;
}

int MeasureSpeed() {
  const posix::PosixClock clock;
  SimulationOptions options;
  options.cluster.machines.resize(3);
  for (sim::Machine::Options& machine : options.cluster.machines) {
    machine.disk.sync = {Microseconds(50), Microseconds(200)};
  }
  options.cluster.wal.segment_bytes = 1 << 20;
  options.registers.clients = 16;
  options.registers.keys = 100;
  // Each of the 16 clients makes a call every 80 ms on average.
  options.registers.max_think = Milliseconds(156);
  options.timestamps.clients = 1;
  options.timestamps.max_think = Milliseconds(100);
  options.faulty_time = Seconds(60);
  const Instant begin = clock.Now();
  const SimReport report = RunSimulation({.seed = 1}, options);
  const double taken = ToSeconds(clock.Now() - begin);
  const double simulated = ToSeconds(report.simulated);
  const auto count = [&](const char* name) { return static_cast<double>(report.counts.at(name)); };
  PrintReport(report, "rutile sim --speed");
  std::printf(
      "3 nodes, %.0f operations a second: %.0f simulated seconds a second, %.0f events a "
      "second, on one core\n",
      (count("calls of registers") + count("timestamps asked for")) / simulated, simulated / taken,
      count("events") / taken);
  return report.violations.empty() ? kExitOk : kExitFailed;
}

int GuidedRun() {
  constexpr std::uint64_t kShown = 3;
  constexpr std::uint64_t kMore = 20;
  std::printf(
      "The simulator runs a whole cluster in one thread on virtual time. It runs production code\n"
      "on simulated disks, clocks and a network that fail. A seed determines all that happens.\n"
      "Each run first injects faults. Then the faults end, some nodes stay down, and the others\n"
      "must serve clients, return to normal latency and converge. Checkers verify every response\n"
      "that a client received.\n\n");
  int code = kExitOk;
  for (std::uint64_t seed = 1; seed <= kShown; ++seed) {
    const SimulationOptions options = sim::DrawOptions(seed);
    const sim::FaultScript script = sim::ScriptOf(seed, options);
    std::printf("seed %llu draws %s\n", Number(seed), Describe(options).c_str());
    std::printf("  its first faults, of %zu (time in seconds):\n", script.size());
    for (std::size_t i = 0; i < std::min<std::size_t>(script.size(), 4); ++i) {
      std::printf("    %s\n", ToString(script[i]).c_str());
    }
    const SimReport report = RunSimulation({.seed = seed}, options);
    PrintReport(report, ReproCommand(seed, {}));
    if (!report.violations.empty()) code = kExitFailed;
  }
  std::printf("\n%llu more seeds:\n", Number(kMore));
  const int more =
      RunSeedBatch({.first = kShown + 1, .count = kMore, .jobs = 1, .twice_every = 10});
  std::printf(
      "\nnext: rutile sim --time 60 --jobs 2 runs new seeds, rutile sim --help lists the "
      "options,\nand docs/internals/simulation.md describes the faults\n");
  return code != kExitOk ? code : more;
}

}  // namespace rutile::cmd
