#include <CLI/CLI.hpp>
#include <memory>

#include "cmd/commands.h"
#include "cmd/sim/sim_flags.h"

namespace rutile::cmd {

void AddSim(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<SimFlags>();
  CLI::App* command = app.add_subcommand(
      "sim", "Run deterministic cluster simulations with faults; without flags, a guided tour");
  CLI::Option* seed = command->add_option("--seed", flags->seed, "Run one seed");
  CLI::Option* script = command->add_option("--script", flags->script,
                                            "Replay a script of seed, settings and faults");
  CLI::Option* seeds = command->add_option("--seeds", flags->seeds,
                                           "Run the seeds in the range A..B, or N new seeds");
  command->add_option("--seeds-file", flags->seeds_file,
                      "Run the seeds in this file first, one per line");
  command
      ->add_option("--time", flags->time_seconds,
                   "Keep starting seeds for this many seconds, from --seeds or new ones")
      ->check(CLI::PositiveNumber);
  command->add_option("--jobs", flags->jobs, "Number of parallel worker processes")
      ->check(CLI::Range(1, 256))
      ->capture_default_str();
  command
      ->add_option("--twice-every", flags->twice_every,
                   "Run seeds divisible by this twice to check determinism; 0 disables")
      ->capture_default_str();
  command->add_flag("--probes", flags->probes,
                    "Print how often each probe (a rare code path) was reached");
  command->add_option("--set", flags->settings, "Override a random setting, as NAME=NUMBER");
  command->add_flag("--minimize", flags->minimize, "Reduce a failing run to a minimal script");
  command->add_option("--out", flags->out, "Output file of --minimize")->capture_default_str();
  command->add_flag("--print-script", flags->print_script, "Print the run in --script format");
  command->add_flag("--log", flags->log, "Print node logs, or a scenario's events");
  command->add_option(
      "--history", flags->history,
      "Write the client history for external checkers: FILE.edn (Jepsen) or FILE.json");
  CLI::Option* html = command->add_option("--html", flags->html,
                                          "Write an HTML timeline of a seed, script or scenario");
  command
      ->add_option("--html-from", flags->html_from_seconds,
                   "Start the timeline at this simulated second")
      ->check(CLI::NonNegativeNumber)
      ->needs(html);
  command->add_option("--html-for", flags->html_for_seconds, "Timeline length in simulated seconds")
      ->check(CLI::Range(0.001, 600.0))
      ->capture_default_str()
      ->needs(html);
  command->add_option("--trace", flags->trace,
                      "Write the Raft events to this file, in etcd's Raft trace format");
  command->add_option("--check-trace", flags->check_trace,
                      "Check that a trace file is a valid Raft execution");
  command->add_flag("--speed", flags->speed, "Measure simulated seconds per real second");
  CLI::Option* svg = command->add_option("--svg", flags->svg, "Write an SVG diagram of a scenario");
  CLI::Option* scenario =
      command->add_option("--scenario", flags->scenarios,
                          "Run these scenario files, or the *.scenario files in these directories");
  command->add_flag("--list", flags->list,
                    "List the scenarios in --scenario (default: tests/scenarios)");
  command->add_flag("--verbs", flags->verbs, "Describe the scenario language");
  CLI::Option* cover = command->add_option(
      "--cover", flags->cover, "Run these scenarios before the seeds; fail if a probe is missed");
  cover->excludes(seed)->excludes(script)->excludes(scenario);
  svg->needs(scenario);
  scenario->excludes(seed)->excludes(script)->excludes(seeds);
  seed->excludes(script)->excludes(seeds);
  script->excludes(seeds);
  OnRunWithCode(*command, exit_code, [flags] { return RunSim(*flags); });
}

}  // namespace rutile::cmd
