#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::cmd {

struct SimFlags {
  std::string seed;
  std::string seeds;
  std::string seeds_file;
  std::string script;
  std::string history;
  std::string html;
  std::string svg;
  std::optional<double> html_from_seconds;
  double html_for_seconds = 10;
  std::string trace;
  std::string check_trace;
  std::string out = "failure.sim";
  std::vector<std::string> settings;
  std::vector<std::string> scenarios;
  std::vector<std::string> cover;
  double time_seconds = 0;
  std::size_t jobs = 1;
  std::uint64_t twice_every = 50;
  bool minimize = false;
  bool log = false;
  bool print_script = false;
  bool speed = false;
  bool list = false;
  bool verbs = false;
  bool probes = false;
};

// Runs `rutile sim`, and returns its exit code. There are two definitions, so that the production
// binary has no simulator. That of `rutile-sim` simulates (sim_dispatch.cc), and that of `rutile`
// executes `rutile-sim` with the same command line (sim_launcher.cc).
Result<int> RunSim(const SimFlags& flags);

}  // namespace rutile::cmd
