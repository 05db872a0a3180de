// Implements `rutile doctor`, which checks a machine or a cluster and says what to fix.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "base/json.h"
#include "base/printable.h"
#include "cmd/commands.h"
#include "cmd/doctor/examine.h"

namespace rutile::cmd {
namespace {

struct DoctorFlags {
  ClientFlags client = {};
  std::string data = {};
  bool as_json = false;
  bool is_strict = false;
};

std::ptrdiff_t CountFindings(const doctor::Findings& findings, doctor::Level level) {
  return std::ranges::count(findings, level, &doctor::Finding::level);
}

void PrintFindingsAsJson(const doctor::Findings& findings) {
  nlohmann::json out = {{"failures", CountFindings(findings, doctor::Level::kFailure)},
                        {"warnings", CountFindings(findings, doctor::Level::kWarning)},
                        {"findings", nlohmann::json::array()}};
  for (const doctor::Finding& finding : findings) {
    out["findings"].push_back({{"check", finding.check},
                               {"level", doctor::ToString(finding.level)},
                               {"node", finding.node},
                               {"measured", finding.measured},
                               {"threshold", finding.threshold},
                               {"fix", finding.fix}});
  }
  PrintLine(DumpJson(out, 2));
}

void PrintFindings(const doctor::Findings& findings) {
  constexpr std::size_t kMaxLineBytes = 2048;
  // Much of the text comes from the nodes.
  const auto print = [](const std::string& line) { PrintLine(Printable(line, kMaxLineBytes)); };
  for (const doctor::Finding& finding : findings) {
    print(fmt::format("{:<8} {}{}: {}", doctor::ToString(finding.level),
                      finding.node.empty() ? "" : finding.node + " ", finding.check,
                      finding.measured));
    if (finding.level == doctor::Level::kOk) continue;
    print("         threshold: " + finding.threshold);
    if (!finding.fix.empty()) print("         fix: " + finding.fix);
  }
  PrintLine(fmt::format("\nok: {}, warnings: {}, failures: {}",
                        CountFindings(findings, doctor::Level::kOk),
                        CountFindings(findings, doctor::Level::kWarning),
                        CountFindings(findings, doctor::Level::kFailure)));
}

Result<int> RunDoctor(const DoctorFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(doctor::Findings findings, flags.data.empty()
                                                         ? doctor::ExamineCluster(flags.client)
                                                         : doctor::ExamineMachine(flags.data));
  for (doctor::Finding& finding : doctor::ExamineCertificates(flags.client.tls)) {
    findings.push_back(std::move(finding));
  }
  // The worst findings come last, where a terminal still shows them.
  std::ranges::stable_sort(findings, {}, [](const doctor::Finding& finding) {
    return std::tie(finding.level, finding.node);
  });
  (flags.as_json ? PrintFindingsAsJson : PrintFindings)(findings);
  if (std::ranges::count(findings, doctor::kConnectionCheck, &doctor::Finding::check) > 0) {
    return kExitUnreachable;
  }
  const doctor::Level tolerated = flags.is_strict ? doctor::Level::kOk : doctor::Level::kWarning;
  return findings.back().level > tolerated ? kExitUnhealthy : kExitOk;
}

}  // namespace

void AddDoctor(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "doctor", "Check a cluster or a machine and say what to fix; exits with 4 if a check fails");
  const auto flags = std::make_shared<DoctorFlags>();
  flags->client.AddTo(*command);
  command->add_option("--data", flags->data,
                      "Check this machine and this data directory instead of a cluster");
  command->add_flag("--json", flags->as_json, "Print JSON");
  command->add_flag("--strict", flags->is_strict, "Exit with 4 on warnings, too");
  OnRunWithCode(*command, exit_code, [flags] { return RunDoctor(*flags); });
}

}  // namespace rutile::cmd
