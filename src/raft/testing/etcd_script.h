#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace rutile::raft::testing {

// One command of a test script of etcd's Raft library. The scripts are not part of this source
// tree. They use the format of cockroachdb/datadriven:
//
//   command word key=value key=(v1,v2, v3)
//   lines of input
//   ----
//   lines of output, up to an empty line
//
// Output that contains empty lines is enclosed in two lines of dashes on each side.
struct EtcdCommand {
  std::string name = {};
  std::vector<std::string> words = {};
  std::map<std::string, std::vector<std::string>> args = {};
  std::string input = {};
  std::string output = {};  // The expected output. Each line ends with a newline.
  int line = 0;             // The line number of the command, starting at 1.
};

// A parsed script. If parsing failed, `error` has the line number and the reason.
struct EtcdScript {
  std::vector<EtcdCommand> commands = {};
  std::string error = {};
};
EtcdScript ParseEtcdScript(const std::string& text);

// Returns the sorted paths of the scripts of `suite`, such as "quorum" or "confchange". They are in
// ../shared/conformance/etcd-raft, relative to the source tree. Returns nullopt if the directory
// does not exist.
std::optional<std::vector<std::string>> EtcdSuite(const std::string& suite);

// Runs each command of the script through `handler` and compares the result with the expected
// output. Returns the mismatches, and adds the number of commands to `cases`.
std::string RunEtcdScript(const std::string& path,
                          const std::function<std::string(const EtcdCommand&)>& handler,
                          int& cases);

}  // namespace rutile::raft::testing
