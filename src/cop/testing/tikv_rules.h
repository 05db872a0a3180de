#pragma once

#include <memory>
#include <string>
#include <vector>

#include "cop/testing/golden_file.h"

namespace re2 {
class RE2;
}

namespace rutile::cop::testing {

// The rules in tests/tidb/golden/*.tikv, which turn TiDB's recorded outcomes into TiKV's.
// tests/tidb/README.md describes their format. Not thread-safe.
class TikvRules {
 public:
  // REQUIRES: the files are well formed.
  TikvRules();

  void Apply(GoldenCase* golden);
  // Returns the file and line of each rule that has changed nothing so far.
  std::vector<std::string> Unused() const;

 private:
  using Pattern = std::shared_ptr<const re2::RE2>;
  struct Rule {
    std::string place = {};
    Pattern cases = {};
    Pattern row = {};
    Pattern tidb = {};  // It is null if the rule only sets a tolerance.
    std::string tikv = {};
    double tolerance = 0;
    bool is_used = false;
  };

  void Read(const std::string& path);

  std::vector<Rule> rules_;
};

}  // namespace rutile::cop::testing
