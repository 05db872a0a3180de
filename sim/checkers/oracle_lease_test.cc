#include "sim/checkers/oracle_lease.h"

#include <gtest/gtest.h>

namespace rutile::sim {
namespace {

TEST(OverlappingLease, AllowsLeasesOfTheSameOrALaterTerm) {
  EXPECT_EQ(OverlappingLease(Term(5), {}), std::nullopt);
  EXPECT_EQ(OverlappingLease(Term(5), {{.node = 1, .term = Term(5)}}), std::nullopt)
      << "the leader's own lease";
  EXPECT_EQ(OverlappingLease(Term(5), {{.node = 2, .term = Term(6)}}), std::nullopt)
      << "a later leader has the entry; a separate invariant stops the older leader from "
         "committing";
}

TEST(OverlappingLease, ReportsALeaseOfAnOlderTerm) {
  EXPECT_EQ(OverlappingLease(Term(5), {{.node = 2, .term = Term(5)}, {.node = 0, .term = Term(4)}}),
            "Q1: node 1 holds a lease of term 4 while a leader of term 5 has committed");
}

}  // namespace
}  // namespace rutile::sim
