#include "kv/consistency/check_pass.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace rutile::kv {
namespace {

class ConsistencyCheckPassTest : public ::testing::Test {
 protected:
  ConsistencyCheckPassTest() {
    for (std::uint64_t i = 1; i <= 3; ++i) {
      region_.peers.push_back({.id = PeerId(i), .store = StoreId(i)});
    }
  }
  // Adds the hashes of slice `number` (1 or 2), one letter per peer. An uppercase letter marks a
  // copy, and '-' a peer that does not reply.
  ConsistencyCheckPass::Finding AddSlice(int number, const std::string& letters) {
    ConsistencyCheckPass::Replies replies;
    for (std::size_t i = 0; i < letters.size(); ++i) {
      if (letters[i] == '-') continue;
      const bool is_copy = letters[i] < 'a';
      const DataPosition next{.key = number == 1 ? "m" : ""};
      replies[PeerId(i + 1)] = {
          .found = {.hash = static_cast<std::uint64_t>(letters[i] | 0x20), .next = next},
          .is_copy = is_copy};
    }
    return pass_.Add(region_, Index(++at_), replies);
  }
  ConsistencyCheckPass::Finding AddSliceTwice(int number, const std::string& letters) {
    const ConsistencyCheckPass::Finding first = AddSlice(number, letters);
    EXPECT_FALSE(first.differs);
    return AddSlice(number, letters);
  }
  std::string next() const { return pass_.next().key; }

  store::Region region_{.id = store::kFirstUserRegion};
  ConsistencyCheckPass pass_;
  std::uint64_t at_ = 0;
};

TEST_F(ConsistencyCheckPassTest, AgreesAtTheEnd) {
  EXPECT_FALSE(AddSlice(1, "aaa").differs);
  EXPECT_EQ(next(), "m");
  EXPECT_EQ(pass_.agreed(), Index());
  AddSlice(2, "aaa");
  EXPECT_EQ(next(), "");
  EXPECT_EQ(pass_.agreed(), Index(1));
}

TEST_F(ConsistencyCheckPassTest, NamesTheOnlyOneThatDiffers) {
  EXPECT_TRUE(AddSliceTwice(1, "aba").differs);
  const ConsistencyCheckPass::Finding end = AddSlice(2, "aaa");
  EXPECT_EQ(end.divergent, PeerId(2));
  EXPECT_FALSE(end.is_disputed);
  EXPECT_EQ(pass_.agreed(), Index());
  AddSlice(1, "aaa");
  EXPECT_EQ(AddSlice(2, "aaa").divergent, std::nullopt) << "each pass starts from scratch";
}

TEST_F(ConsistencyCheckPassTest, AnUnconfirmedMismatchIsIgnored) {
  EXPECT_FALSE(AddSlice(1, "aba").differs);
  EXPECT_TRUE(pass_.is_suspicious());
  EXPECT_EQ(next(), "");
  EXPECT_FALSE(AddSlice(1, "aab").differs) << "a different replica differs";
  EXPECT_FALSE(AddSlice(1, "aaa").differs);
  EXPECT_FALSE(pass_.is_suspicious());
  EXPECT_EQ(AddSlice(2, "aaa").divergent, std::nullopt);
}

TEST_F(ConsistencyCheckPassTest, TwoThatDifferAreADispute) {
  AddSliceTwice(1, "aba");
  const ConsistencyCheckPass::Finding end = AddSliceTwice(2, "baa");
  EXPECT_EQ(end.divergent, std::nullopt);
  EXPECT_TRUE(end.is_disputed);
}

TEST_F(ConsistencyCheckPassTest, WithoutAMajorityThereIsADispute) {
  AddSliceTwice(1, "abc");
  EXPECT_TRUE(AddSlice(2, "aaa").is_disputed);
}

TEST_F(ConsistencyCheckPassTest, ACopyIsNotAWitness) {
  AddSliceTwice(1, "aAb");
  const ConsistencyCheckPass::Finding end = AddSlice(2, "aAa");
  EXPECT_TRUE(end.is_disputed);
  EXPECT_EQ(end.divergent, std::nullopt);
}

TEST_F(ConsistencyCheckPassTest, WaitsForVotersThatCanFormAMajority) {
  EXPECT_TRUE(AddSliceTwice(1, "ab-").differs);
  EXPECT_EQ(next(), "");
  EXPECT_FALSE(pass_.is_suspicious()) << "other regions are checked meanwhile";
  AddSliceTwice(1, "abb");
  EXPECT_EQ(AddSlice(2, "aaa").divergent, PeerId(1));
}

TEST_F(ConsistencyCheckPassTest, AMissingReplyIsNotAgreement) {
  AddSlice(1, "aa-");
  EXPECT_EQ(next(), "m");
  AddSlice(2, "aaa");
  EXPECT_EQ(pass_.agreed(), Index());
  AddSlice(1, "a--");
  EXPECT_EQ(next(), "") << "a single reply cannot be compared";
}

TEST_F(ConsistencyCheckPassTest, LearnersAreNotWitnesses) {
  region_.peers[2].role = store::PeerRole::kLearner;
  AddSliceTwice(1, "abb");
  EXPECT_TRUE(AddSlice(2, "aaa").is_disputed);
  AddSliceTwice(1, "aab");
  EXPECT_EQ(AddSlice(2, "aaa").divergent, PeerId(3));
}

}  // namespace
}  // namespace rutile::kv
