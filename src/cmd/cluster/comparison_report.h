#pragma once

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "cmd/cluster/replica_comparison.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

// Formats what `rutile region check` has found. Not thread-safe.
struct ComparisonReport {
  // Prints the regions that differ with their records, and those that were not checked. If
  // `advises` is set, it also says what happens next or what to do.
  void PrintFindings(bool advises) const;
  void PrintSummary() const;
  nlohmann::ordered_json ToJson() const;

  ReplicaComparison::Findings findings = {};
  TextFormat format = TextFormat::kEscaped;
  std::map<std::uint32_t, std::string> keyspace_names = {};  // By id.
};

}  // namespace rutile::cmd
