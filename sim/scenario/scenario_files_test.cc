// Runs every scenario file in tests/scenarios, and checks that it passes and is deterministic.

#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "sim/scenario/scenario_run.h"
#include "testing/source_path.h"

namespace rutile::sim {
namespace {

std::string ReadFile(const std::filesystem::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

std::vector<std::filesystem::path> AllFiles() {
  std::vector<std::filesystem::path> files;
  for (const auto& entry :
       std::filesystem::directory_iterator(rutile::testing::SourcePath("tests/scenarios"))) {
    if (entry.path().extension() == ".scenario") files.push_back(entry.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

std::string NameOf(const ::testing::TestParamInfo<std::filesystem::path>& info) {
  std::string name = info.param.stem().string();
  std::replace_if(
      name.begin(), name.end(), [](char c) { return std::isalnum(c) == 0; }, '_');
  return name;
}

class ScenarioFiles : public ::testing::TestWithParam<std::filesystem::path> {};

TEST_P(ScenarioFiles, PassesAndIsDeterministic) {
  const std::string text = ReadFile(GetParam());
  const std::string name = GetParam().filename().string();
  const ScenarioOutcome outcome = RunScenario(name, text);
  EXPECT_TRUE(outcome.status.ok()) << outcome.transcript << outcome.status.ToString();
  // The same text produces the same transcript, so that a failure can be reproduced.
  EXPECT_EQ(RunScenario(name, text).transcript, outcome.transcript);
}

INSTANTIATE_TEST_SUITE_P(All, ScenarioFiles, ::testing::ValuesIn(AllFiles()), NameOf);

}  // namespace
}  // namespace rutile::sim
