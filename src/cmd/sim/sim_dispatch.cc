#include <fmt/core.h>

#include <cmath>
#include <cstdio>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "cmd/commands.h"
#include "cmd/sim/sim_flags.h"
#include "cmd/sim/sim_run.h"
#include "cmd/sim/sim_scenarios.h"
#include "env/posix/posix_clock.h"
#include "env/posix/read_file.h"
#include "sim/trace/trace_checker.h"

namespace rutile::cmd {
namespace {

Status Invalid(const std::string& what) { return Status(Code::kInvalidArgument, what); }

// Parses --seeds, which is either a range "A..B" or a count "N".
Status ParseSeeds(const std::string& text, SeedBatch* batch) {
  const auto dots = text.find("..");
  const std::string_view view = text;
  if (dots == std::string::npos) {
    RUTILE_ASSIGN_OR_RETURN(batch->count, sim::ParseSeed(view));
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(batch->first, sim::ParseSeed(view.substr(0, dots)));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t last, sim::ParseSeed(view.substr(dots + 2)));
  if (last < batch->first) return Invalid("--seeds " + text + ": expected A..B with A at most B");
  batch->count = last - batch->first + 1;
  return {};
}

Result<SimSettings> ParseSettings(const std::vector<std::string>& texts) {
  SimSettings settings;
  for (const std::string& text : texts) {
    RUTILE_ASSIGN_OR_RETURN(auto setting, sim::ParseSetting(text));
    settings.push_back(std::move(setting));
  }
  RUTILE_RETURN_IF_ERROR(sim::DrawOptionsWith(0, settings).status());
  return settings;
}

// Parses a line of a seeds file: a seed, and then any settings for it. A '#' starts a comment.
Status ParseSeedLine(const std::string& line, SeedBatch* batch) {
  std::istringstream words(line.substr(0, line.find('#')));
  std::string word;
  if (!(words >> word)) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t seed, sim::ParseSeed(word));
  std::vector<std::string> texts;
  while (words >> word) texts.push_back(word);
  RUTILE_ASSIGN_OR_RETURN(const SimSettings settings, ParseSettings(texts));
  if (batch->seed_settings.try_emplace(seed, settings).first->second != settings) {
    return Invalid(fmt::format("seed {} is already listed with other settings", seed));
  }
  batch->given.push_back(seed);
  return {};
}

Status ReadSeeds(const std::string& path, SeedBatch* batch) {
  RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(path));
  std::istringstream lines(text);
  std::size_t number = 1;
  for (std::string line; std::getline(lines, line); ++number) {
    const Status status = ParseSeedLine(line, batch);
    if (!status.ok()) return Invalid(fmt::format("{}:{}: {}", path, number, status.message()));
  }
  return {};
}

Duration SecondsOf(double seconds) { return Microseconds(std::llround(seconds * 1e6)); }

sim::ReportWindow WindowOf(const SimFlags& flags) {
  sim::ReportWindow window{.span = SecondsOf(flags.html_for_seconds)};
  if (flags.html_from_seconds) window.from = SecondsOf(*flags.html_from_seconds);
  return window;
}

Result<int> RunOne(const SimFlags& flags, const sim::RunFile& run, sim::SimulationOptions options,
                   const std::string& repeat) {
  if (flags.print_script) {
    std::printf("%s", ToString(run).c_str());
    return kExitOk;
  }
  if (flags.minimize) return MinimizeRun(run, flags.out);
  for (const std::string& path : {flags.history, flags.html, flags.trace}) {
    if (!path.empty() && !std::ofstream(path, std::ios::app)) {
      return Invalid(path + ": cannot be written");
    }
  }
  if (flags.log) {
    options.cluster.log_level = LogLevel::kInfo;
    options.cluster.log = [](const std::string& line) { std::printf("%s\n", line.c_str()); };
  }
  PrintLine(fmt::format("seed {}: {}", run.seed, Describe(options)));
  std::ofstream trace;
  if (!flags.trace.empty()) {
    trace.open(flags.trace, std::ios::binary | std::ios::trunc);
    options.trace = [&trace](const sim::TraceEvent& event) { trace << ToJson(event) << '\n'; };
  }
  const SimReport report = RunSimulation(
      run, options,
      {.history = flags.history, .html = flags.html, .window = WindowOf(flags), .repeat = repeat});
  PrintReport(report, repeat);
  trace.close();
  if (!flags.trace.empty() && !trace) {
    return Status(Code::kIoError, flags.trace + ": cannot be written");
  }
  return report.violations.empty() ? kExitOk : kExitFailed;
}

Result<int> RunSeed(const SimFlags& flags, const SimSettings& settings) {
  sim::RunFile run{.settings = settings};
  RUTILE_ASSIGN_OR_RETURN(run.seed, sim::ParseSeed(flags.seed));
  RUTILE_ASSIGN_OR_RETURN(auto options, sim::DrawOptionsWith(run.seed, settings));
  run.script = sim::ScriptOf(run.seed, options);
  return RunOne(flags, run, std::move(options), ReproCommand(run.seed, settings));
}

Result<int> RunScript(const SimFlags& flags, const SimSettings& settings) {
  RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(flags.script));
  RUTILE_ASSIGN_OR_RETURN(sim::RunFile run, sim::ParseRunFile(text, flags.script));
  run.settings.insert(run.settings.end(), settings.begin(), settings.end());
  RUTILE_ASSIGN_OR_RETURN(auto options, sim::DrawOptionsWith(run.seed, run.settings));
  options.script = run.script;
  return RunOne(flags, run, std::move(options), "rutile sim --script " + flags.script);
}

Result<int> RunSeeds(const SimFlags& flags, const SimSettings& settings) {
  SeedBatch batch{.settings = settings,
                  .jobs = flags.jobs,
                  .requires_all_probes = !flags.cover.empty(),
                  .print_probes = flags.probes,
                  .twice_every = flags.twice_every};
  // Start at a seed that has not been tried before: the current time in microseconds, which leaves
  // a million seeds per second.
  batch.first = posix::PosixClock().WallMillis() * 1000;
  if (!flags.seeds.empty()) RUTILE_RETURN_IF_ERROR(ParseSeeds(flags.seeds, &batch));
  if (!flags.seeds_file.empty()) {
    RUTILE_RETURN_IF_ERROR(ReadSeeds(flags.seeds_file, &batch));
    std::printf("%zu seeds of %s\n", batch.given.size(), flags.seeds_file.c_str());
  }
  if (flags.time_seconds > 0) {
    batch.time = Milliseconds(static_cast<std::int64_t>(flags.time_seconds * 1000));
  }
  if (batch.count == 0 && !batch.time && batch.given.empty() && flags.cover.empty()) {
    return Invalid("no seed is selected: use --seed N for one seed, or --seeds N for N new ones");
  }
  if (const int code = PlayScenarios(flags.cover, {}); code != kExitOk) return code;
  if (batch.count > 0 || batch.time) {
    PrintLine(fmt::format("seeds from {} on", batch.first));
  }
  std::fflush(stdout);
  return RunSeedBatch(batch);
}

// Checks that a trace is a valid Raft execution. An error names the first invalid line.
Result<int> CheckTraceFile(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(const std::string text, posix::ReadText(path));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t events, sim::CheckTrace(text, path));
  PrintLine(fmt::format("{}: {} events, a run of Raft", path, events));
  return kExitOk;
}

// The directory of the scenarios in a source checkout.
constexpr const char* kScenarios = "tests/scenarios";

}  // namespace

Result<int> RunSim(const SimFlags& flags) {
  if (!flags.minimize && flags.out != SimFlags().out) {
    PrintWarning("--out has no effect without --minimize");
  }
  if (flags.verbs) return DescribeScenarios();
  if (!flags.check_trace.empty()) return CheckTraceFile(flags.check_trace);
  if (flags.list) {
    return ListScenarios(flags.scenarios.empty() ? std::vector<std::string>{kScenarios}
                                                 : flags.scenarios);
  }
  if (!flags.scenarios.empty()) {
    return PlayScenarios(flags.scenarios,
                         {.story = flags.log, .html = flags.html, .svg = flags.svg});
  }
  RUTILE_ASSIGN_OR_RETURN(const SimSettings settings, ParseSettings(flags.settings));
  const bool one = !flags.seed.empty() || !flags.script.empty();
  if (!one && (flags.minimize || flags.log || flags.print_script || !flags.history.empty() ||
               !flags.trace.empty() || !flags.html.empty())) {
    return Invalid(
        "--minimize, --log, --print-script, --history, --html and --trace are for --seed or "
        "--script");
  }
  if (!flags.history.empty() && !flags.history.ends_with(".edn") &&
      !flags.history.ends_with(".json")) {
    return Invalid("--history " + flags.history + ": expected a name that ends in .edn or .json");
  }
  if (flags.speed) return MeasureSpeed();
  if (!flags.seed.empty()) return RunSeed(flags, settings);
  if (!flags.script.empty()) return RunScript(flags, settings);
  const bool is_batch = !flags.seeds.empty() || !flags.seeds_file.empty() ||
                        flags.time_seconds > 0 || !flags.cover.empty();
  return is_batch ? RunSeeds(flags, settings) : GuidedRun();
}

}  // namespace rutile::cmd
