#include "kv/consistency/check_pass.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace rutile::kv {
namespace {

class ComparisonPassTest : public ::testing::Test {
 protected:
  ComparisonPassTest() {
    for (std::uint64_t i = 1; i <= 3; ++i) {
      region_.peers.push_back({.id = PeerId(i), .store = StoreId(i)});
    }
  }
  // Slice `number` of two, as the peers have it: a letter each, a capital one of a copy, '-' for
  // who does not answer.
  ComparisonPass::Finding Say(int number, const std::string& letters) {
    ComparisonPass::Answers answers;
    for (std::size_t i = 0; i < letters.size(); ++i) {
      if (letters[i] == '-') continue;
      const bool is_copy = letters[i] < 'a';
      const DataPosition next{.key = number == 1 ? "m" : ""};
      answers[PeerId(i + 1)] = {
          .found = {.hash = static_cast<std::uint64_t>(letters[i] | 0x20), .next = next},
          .is_copy = is_copy};
    }
    return pass_.Add(region_, Index(++at_), answers);
  }
  ComparisonPass::Finding SayTwice(int number, const std::string& letters) {
    const ComparisonPass::Finding first = Say(number, letters);
    EXPECT_FALSE(first.differs);
    return Say(number, letters);
  }
  std::string next() const { return pass_.next().key; }

  store::Region region_{.id = store::kFirstUserRegion};
  ComparisonPass pass_;
  std::uint64_t at_ = 0;
};

TEST_F(ComparisonPassTest, AgreesAtTheEnd) {
  EXPECT_FALSE(Say(1, "aaa").differs);
  EXPECT_EQ(next(), "m");
  EXPECT_EQ(pass_.agreed(), Index());
  Say(2, "aaa");
  EXPECT_EQ(next(), "");
  EXPECT_EQ(pass_.agreed(), Index(1));
}

TEST_F(ComparisonPassTest, NamesTheOnlyOneThatDiffers) {
  EXPECT_TRUE(SayTwice(1, "aba").differs);
  const ComparisonPass::Finding end = Say(2, "aaa");
  EXPECT_EQ(end.odd, PeerId(2));
  EXPECT_FALSE(end.is_disputed);
  EXPECT_EQ(pass_.agreed(), Index());
  Say(1, "aaa");
  EXPECT_EQ(Say(2, "aaa").odd, std::nullopt) << "a pass of its own";
}

TEST_F(ComparisonPassTest, OnlyOneLookIsNone) {
  EXPECT_FALSE(Say(1, "aba").differs);
  EXPECT_TRUE(pass_.is_suspicious());
  EXPECT_EQ(next(), "");
  EXPECT_FALSE(Say(1, "aab").differs) << "another one";
  EXPECT_FALSE(Say(1, "aaa").differs);
  EXPECT_FALSE(pass_.is_suspicious());
  EXPECT_EQ(Say(2, "aaa").odd, std::nullopt);
}

TEST_F(ComparisonPassTest, TwoThatDifferAreADispute) {
  SayTwice(1, "aba");
  const ComparisonPass::Finding end = SayTwice(2, "baa");
  EXPECT_EQ(end.odd, std::nullopt);
  EXPECT_TRUE(end.is_disputed);
}

TEST_F(ComparisonPassTest, WithoutAMajorityThereIsADispute) {
  SayTwice(1, "abc");
  EXPECT_TRUE(Say(2, "aaa").is_disputed);
}

TEST_F(ComparisonPassTest, ACopyIsNoWitness) {
  SayTwice(1, "aAb");
  const ComparisonPass::Finding end = Say(2, "aAa");
  EXPECT_TRUE(end.is_disputed);
  EXPECT_EQ(end.odd, std::nullopt);
}

TEST_F(ComparisonPassTest, WaitsForWhoCanDecide) {
  EXPECT_TRUE(SayTwice(1, "ab-").differs);
  EXPECT_EQ(next(), "");
  EXPECT_FALSE(pass_.is_suspicious()) << "other regions have their turn";
  SayTwice(1, "abb");
  EXPECT_EQ(Say(2, "aaa").odd, PeerId(1));
}

TEST_F(ComparisonPassTest, WhoIsSilentHasNotAgreed) {
  Say(1, "aa-");
  EXPECT_EQ(next(), "m");
  Say(2, "aaa");
  EXPECT_EQ(pass_.agreed(), Index());
  Say(1, "a--");
  EXPECT_EQ(next(), "") << "alone, nobody is like the others";
}

TEST_F(ComparisonPassTest, LearnersHaveNoSay) {
  region_.peers[2].role = store::PeerRole::kLearner;
  SayTwice(1, "abb");
  EXPECT_TRUE(Say(2, "aaa").is_disputed);
  SayTwice(1, "aab");
  EXPECT_EQ(Say(2, "aaa").odd, PeerId(3));
}

}  // namespace
}  // namespace rutile::kv
