#include "wal/recovery/recovery_table.h"

#include <gtest/gtest.h>

#include <set>

namespace rutile::wal {
namespace {

std::vector<Facts> AllFacts() {
  std::vector<Facts> all;
  for (int bits = 0; bits < 16; ++bits) {
    for (const BatchState found :
         {BatchState::kAbsent, BatchState::kBroken, BatchState::kBadPayload, BatchState::kIntact,
          BatchState::kMisplaced}) {
      all.push_back({.sealed = (bits & 1) != 0,
                     .at_end = (bits & 2) != 0,
                     .found = found,
                     .has_later_header = (bits & 4) != 0,
                     .synced = (bits & 8) != 0});
    }
  }
  return all;
}

TEST(RecoveryTable, EveryCombinationHasExactlyOneDecision) {
  std::set<std::string_view> used;
  int possible = 0;
  for (const Facts& facts : AllFacts()) {
    if (!IsPossible(facts)) continue;
    ++possible;
    int matches = 0;
    for (const Row& row : RecoveryTable()) {
      if (!row.Matches(facts)) continue;
      ++matches;
      used.insert(row.name);
      EXPECT_EQ(row.name, Decide(facts).name);
    }
    EXPECT_EQ(matches, 1) << facts.sealed << facts.at_end << static_cast<int>(facts.found)
                          << facts.has_later_header << facts.synced;
  }
  EXPECT_EQ(possible, 60);
  EXPECT_EQ(used.size(), RecoveryTable().size()) << "a row that nothing matches";
}

// Restates the table as the invariants that it must satisfy.
TEST(RecoveryTable, SatisfiesItsInvariants) {
  for (const Facts& facts : AllFacts()) {
    if (!IsPossible(facts)) continue;
    const Decision decision = Decide(facts).decision;
    if (facts.at_end) {
      EXPECT_EQ(decision, Decision::kEnd);
      continue;
    }
    if (facts.sealed) {
      EXPECT_NE(decision, Decision::kDropTail) << "synced data is never dropped";
      EXPECT_EQ(decision == Decision::kKeep, facts.found == BatchState::kIntact);
    }
    if (facts.synced && facts.found != BatchState::kIntact) {
      EXPECT_EQ(decision,
                facts.found == BatchState::kBadPayload ? Decision::kRepair : Decision::kCorrupt)
          << "synced data is never dropped";
    }
    if (decision == Decision::kRepair) {
      EXPECT_EQ(facts.found, BatchState::kBadPayload) << "only known entries can be repaired";
      EXPECT_TRUE(facts.sealed || facts.synced) << "unsynced data needs no repair";
    }
    if (decision == Decision::kEnd) {
      EXPECT_TRUE(facts.found == BatchState::kAbsent && !facts.has_later_header)
          << "a clean end must not hide data";
    }
    if (facts.found == BatchState::kMisplaced) {
      EXPECT_EQ(decision, Decision::kCorrupt);
    }
  }
}

}  // namespace
}  // namespace rutile::wal
