#include "sim/run_file.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <optional>

#include "base/random.h"
#include "base/trim.h"

namespace rutile::sim {
namespace {

template <class Number>
std::optional<Number> ParseNumber(std::string_view text, int base = 10) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

std::string_view WithoutComment(std::string_view line) {
  return Trim(line.substr(0, line.find('#')));
}

// Parses a run file line by line.
class RunFileParser {
 public:
  Status ParseLine(std::string_view line) {
    if (line.empty()) return {};
    if (!has_seed_) {
      if (!line.starts_with("seed ")) return Expected("'seed NUMBER' first", line);
      RUTILE_ASSIGN_OR_RETURN(run_.seed, ParseSeed(Trim(line.substr(5))));
      has_seed_ = true;
      return {};
    }
    if (line.starts_with("set ")) {
      if (!run_.script.empty()) return Expected("only faults after the first fault", line);
      RUTILE_ASSIGN_OR_RETURN(auto setting, ParseSetting(Trim(line.substr(4))));
      run_.settings.push_back(std::move(setting));
      return DrawOptionsWith(run_.seed, run_.settings).status();
    }
    if (nodes_ == 0) {
      RUTILE_ASSIGN_OR_RETURN(const auto options, DrawOptionsWith(run_.seed, run_.settings));
      nodes_ = options.cluster.machines.size();
    }
    RUTILE_ASSIGN_OR_RETURN(const TimedFault fault, ParseFault(line, nodes_));
    run_.script.push_back(fault);
    return {};
  }
  Result<RunFile> Finish() {
    if (!has_seed_) return Status(Code::kInvalidArgument, "expected 'seed NUMBER'");
    std::stable_sort(run_.script.begin(), run_.script.end(),
                     [](const TimedFault& a, const TimedFault& b) { return a.at < b.at; });
    return run_;
  }

 private:
  static Status Expected(std::string_view what, std::string_view found) {
    return Status(Code::kInvalidArgument,
                  "expected " + std::string(what) + ", found '" + std::string(found) + "'");
  }

  RunFile run_;
  bool has_seed_ = false;
  std::size_t nodes_ = 0;  // The size of the cluster. It is zero until the first fault is parsed.
};

}  // namespace

std::string ToString(const RunFile& run) {
  std::string text = fmt::format("seed {}\n", run.seed);
  for (const auto& [name, value] : run.settings) {
    text += fmt::format("set {}={}\n", name, value);
  }
  for (const TimedFault& fault : run.script) text += ToString(fault) + "\n";
  return text;
}

Result<RunFile> ParseRunFile(std::string_view text, const std::string& name) {
  RunFileParser parser;
  const auto at = [&](std::size_t line, const Status& status) {
    return Status(status.code(), fmt::format("{}:{}: {}", name, line, status.message()));
  };
  std::size_t number = 0;
  while (!text.empty()) {
    ++number;
    const auto end = std::min(text.find('\n'), text.size());
    const Status status = parser.ParseLine(WithoutComment(text.substr(0, end)));
    if (!status.ok()) return at(number, status);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  Result<RunFile> run = parser.Finish();
  if (!run.ok()) return at(number + 1, run.status());
  return run;
}

Result<std::uint64_t> ParseSeed(std::string_view text) {
  const bool is_hex = text.starts_with("0x");
  const auto seed = ParseNumber<std::uint64_t>(text.substr(is_hex ? 2 : 0), is_hex ? 16 : 10);
  if (seed) return *seed;
  return Status(Code::kInvalidArgument,
                "expected a seed (a number from 0 to 2^64 - 1), found '" + std::string(text) + "'");
}

Result<std::pair<std::string, std::int64_t>> ParseSetting(std::string_view text) {
  const auto equals = text.find('=');
  if (equals != std::string_view::npos && equals > 0) {
    if (const auto value = ParseNumber<std::int64_t>(text.substr(equals + 1))) {
      return std::pair(std::string(text.substr(0, equals)), *value);
    }
  }
  return Status(Code::kInvalidArgument, "expected NAME=NUMBER, found '" + std::string(text) + "'");
}

Result<SimulationOptions> DrawOptionsWith(
    std::uint64_t seed, const std::vector<std::pair<std::string, std::int64_t>>& settings) {
  SimulationOptions options = DrawOptions(seed);
  for (const auto& [name, value] : settings) {
    RUTILE_RETURN_IF_ERROR(SetOption(name, value, &options));
  }
  return options;
}

FaultScript ScriptOf(std::uint64_t seed, const SimulationOptions& options) {
  if (options.script) return *options.script;
  SeededRandom random(seed ^ 0xFA0175C2197ull);
  const std::size_t nodes = options.cluster.machines.size();
  FaultScript script = DrawFaults(random, options.faults, nodes, options.faulty_time);
  SeededRandom reconfigurations(seed ^ 0x30E5D12AF7ull);
  AddReconfigurations(reconfigurations, options.faults, nodes, options.faulty_time, &script);
  SeededRandom disks(seed ^ 0xD15C5D12AF7ull);
  AddDiskFaults(disks, options.faults, nodes, options.faulty_time, &script);
  SeededRandom descriptors(seed ^ 0x1ACC5D12AF7ull);
  AddDescriptorFaults(descriptors, options.faults, nodes, options.faulty_time, &script);
  SeededRandom load(seed ^ 0x10AD5D12AF7ull);
  AddLoadFaults(load, options.faults, nodes, options.faulty_time, &script);
  SeededRandom blocks(seed ^ 0xBADB10C4ull);
  AddBadBlocks(blocks, options.faults, nodes, options.faulty_time, &script);
  if (options.dead.empty()) AddSecondBadBlock(blocks, nodes, &script);
  SeededRandom sites(seed ^ 0x517E5D12AF7ull);
  const std::size_t founders = std::min(options.cluster.founders, nodes);
  AddSiteFaults(sites, options.faults, nodes, founders == 0 ? nodes : founders, options.faulty_time,
                &script);
  return script;
}

}  // namespace rutile::sim
