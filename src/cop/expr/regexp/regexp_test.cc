#include "cop/expr/regexp/regexp.h"

#include <gtest/gtest.h>

#include <string>

#include "base/random.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

// Returns one group of each match in angle brackets, or else how the request has failed.
std::string FindAll(const std::string& pattern, const std::string& text, std::size_t group = 0,
                    std::size_t memory_bytes = std::size_t{256} << 20) {
  MemoryBudget memory(memory_bytes);
  Context context(Session(), {.memory = memory, .clock = AmpleResources().clock});
  context.BeginStep();
  Regexp compiled(context);
  std::string found;
  if (compiled.Compile(pattern, {})) {
    for (Regexp::Search search(compiled, text, group + 1); search.Advance();) {
      found.append("<").append(search.group(group).value_or("unset")).append(">");
    }
    EXPECT_TRUE(compiled.Matches(text) == !found.empty() || context.has_failed());
  }
  if (context.error()) return "error " + std::to_string(context.error()->code);
  return context.has_failed() ? "aborted" : found;
}

TEST(RegexpTest, PerlClassesAndWordBoundariesCoverUnicode) {
  const auto rows = [](const std::string& pattern) {
    std::string ids;
    char id = '1';
    for (const char* word : {"plain", "café", "東京", "123", "１２３", "a b", "a\u3000b", "caf"}) {
      if (FindAll(pattern, word).starts_with('<')) ids += id;
      ++id;
    }
    return ids;
  };
  EXPECT_EQ(rows("^[a-z]+$"), "18");
  EXPECT_EQ(rows(R"(^\w+$)"), "123458");
  EXPECT_EQ(rows(R"(\W)"), "67");
  EXPECT_EQ(rows(R"(^\d+$)"), "45");
  EXPECT_EQ(rows(R"(\D)"), "123678");
  EXPECT_EQ(rows(R"(a\sb)"), "67");
  EXPECT_EQ(rows(R"(^\S+$)"), "123458");
  EXPECT_EQ(rows(R"(\bcaf\b)"), "8");
  EXPECT_EQ(rows(R"(caf\B)"), "2");
}

// The expected results of the next eight tests are those of the regex crate 1.12.3.
TEST(RegexpTest, WordBoundariesCanBeOneSided) {
  EXPECT_EQ(FindAll(R"(\<.)", "éa bc"), "<é><b>");
  EXPECT_EQ(FindAll(R"(.\>)", "aé bc"), "<é><c>");
  EXPECT_EQ(FindAll(R"(\b{start}.\b{end})", "a bc d"), "<a><d>");
  EXPECT_EQ(FindAll(R"(\b{start-half}-\b{end-half})", "a- - -b"), "<->");
  EXPECT_EQ(FindAll(R"(\b{2}a)", "a ba"), "<a>");
}

TEST(RegexpTest, ClassesNestAndHaveSetOperations) {
  EXPECT_EQ(FindAll("[a-f&&[^bc]]+", "abcdeg"), "<a><de>");
  EXPECT_EQ(FindAll(R"([\w--\d]+)", "a1é"), "<a><é>");
  EXPECT_EQ(FindAll("[a-c~~b-d]", "abcd"), "<a><d>");
  EXPECT_EQ(FindAll("[a-d--b&&b-c]", "abcd"), "<c>");
  EXPECT_EQ(FindAll("[]a-]+", "a]-b"), "<a]->");
  EXPECT_EQ(FindAll("[[:^alpha:]]", "aé"), "<é>");
  EXPECT_EQ(FindAll("[[:foo:]]+", "of:x"), "<of:>");
  EXPECT_EQ(FindAll("[a&&b]", "ab"), "");
}

TEST(RegexpTest, UnicodePropertiesHaveLooseNames) {
  EXPECT_EQ(FindAll(R"(\p{Letter}+)", "aβ1"), "<aβ>");
  EXPECT_EQ(FindAll(R"(\p{is greek})", "aβ"), "<β>");
  EXPECT_EQ(FindAll(R"(\p{sc!=Latn})", "aβ"), "<β>");
  EXPECT_EQ(FindAll(R"(\P{gc:Lu})", "aB"), "<a>");
  EXPECT_EQ(FindAll(R"(\p{age=V5_0})", "a😀"), "<a>");
  EXPECT_EQ(FindAll(R"(\p{Emoji}\pN)", "😀1"), "<😀1>");
  EXPECT_EQ(FindAll(R"(\x61\u00e9\U{1F600})", "aé😀"), "<aé😀>");
}

TEST(RegexpTest, FlagsLastUntilTheEndOfTheirGroup) {
  EXPECT_EQ(FindAll("(a(?i)b|c)d", "aBd Cd cD"), "<aBd><Cd>");
  EXPECT_EQ(FindAll("(?x) a [ b ] # c\n +", "abb "), "<abb>");
  EXPECT_EQ(FindAll("(?U)a+|b+?", "aabb"), "<a><a><bb>");
  EXPECT_EQ(FindAll("(?mR)^.*$", "a\r\nb"), "<a><b>");
  EXPECT_EQ(FindAll("(?m)^.*$", "a\r\nb"), "<a\r><b>");
  EXPECT_EQ(FindAll("(?s).", "\n"), "<\n>");
  EXPECT_EQ(FindAll(R"((?-u)\w+\b)", "café"), "<caf>");
}

TEST(RegexpTest, CaseFoldingIsSimpleAndPrecedesNegation) {
  EXPECT_EQ(FindAll("(?i)ß", "ẞss"), "<ẞ>");
  EXPECT_EQ(FindAll("(?i)s", "Sſ"), "<S><ſ>");
  EXPECT_EQ(FindAll("(?i-u)s", "Sſ"), "<S>");
  EXPECT_EQ(FindAll("(?i)[^a]", "aAb"), "<b>");
  EXPECT_EQ(FindAll(R"((?i)\P{Lu})", "aA1"), "<1>");
}

TEST(RegexpTest, EarlierBranchesArePreferredAfterACommonPrefix) {
  EXPECT_EQ(FindAll("a|ab", "ab"), "<a>");
  EXPECT_EQ(FindAll(".*a|.*b", "ab"), "<ab>");
  EXPECT_EQ(FindAll("(|a)*", "aa"), "<><><>");
  EXPECT_EQ(FindAll("a*", "baaé"), "<><aa><>");
  EXPECT_EQ(FindAll("a{ 1, 2 }?", "aa"), "<a><a>");
  EXPECT_EQ(FindAll("a++a", "aaa"), "<aaa>");
}

TEST(RegexpTest, AGroupHoldsItsLastRound) {
  EXPECT_EQ(FindAll("(?:(a)|b)+", "ab b", 1), "<a><unset>");
  EXPECT_EQ(FindAll("(?<é>.)+", "aé", 1), "<é>");
  EXPECT_EQ(FindAll(R"((a*?)(a*)\b)", "aa", 2), "<aa>");
  EXPECT_EQ(FindAll("(a*)*b", "b", 1), "<>");
}

TEST(RegexpTest, InvalidPatternsAreRejected) {
  for (const char* pattern :
       {"(",      ")",          "[a",        "[z-a]",    "[\\d-z]", "[\\b]",
        "*",      "(?i)*",      "a{",        "a{,2}",    "a{2,1}",  "\\",
        "\\0",    "\\Qa\\E",    "\\x{D800}", "\\p{Foo}", "\\p{^L}", "\\b{side}",
        "(?=a)",  "(?)",        "(?ii)",     "(?i-)",    "(?<1>a)", "(?<n>a)(?<n>b)",
        "(?-u).", "(?-u)\\xFF", "(?-u)\\pL"}) {
    EXPECT_EQ(FindAll(pattern, ""), "error 1139") << pattern;
  }
}

TEST(RegexpTest, ALongRowIsSearched) {
  std::string body;
  for (int i = 0; i < 200'000; ++i) body += "some text ";
  EXPECT_EQ(
      FindAll("[a-z0-9._-]{1,64}@[a-z0-9.-]{1,255}[.][a-z]{2,24}", body + "sales@example.com"),
      "<sales@example.com>");
  EXPECT_EQ(FindAll(R"((\w+\s?)*\b!)", body + "é"), "");
}

TEST(RegexpTest, OnlyTheProgramSizeLimitsRepetitionsAndLength) {
  const std::string text(70'000, 'a');
  EXPECT_EQ(FindAll("^(a){70000}", text, 1), "<a>");
  EXPECT_EQ(FindAll("^()" + text, text, 1), "<>");
  EXPECT_EQ(FindAll("(?:){4000000000}{4000000000}", ""), "<>");
  EXPECT_EQ(FindAll("a{4000000000}{4000000000}", ""), "error 1139");
}

TEST(RegexpTest, ShortAndLongMatchesHaveTheSameGroups) {
  for (const std::size_t size : {1U, 50'000U}) {
    const std::string text = std::string(size, ' ').append("éab abc");
    const std::string pattern = R"( *(?:(éa)x|(\w+?)b?\b) (a|ab)+c)";
    EXPECT_EQ(FindAll(pattern, text, 1), "<unset>");
    EXPECT_EQ(FindAll(pattern, text, 2), "<éa>");
    EXPECT_EQ(FindAll(pattern, text, 3), "<ab>");
  }
}

TEST(RegexpTest, NestingIsBounded) {
  EXPECT_EQ(FindAll(std::string(250, '(') + "a" + std::string(250, ')'), "a"), "<a>");
  for (const char c : {'(', '[', '*'}) {
    EXPECT_EQ(FindAll(std::string("a").append(100'000, c), ""), "error 1139");
  }
}

TEST(RegexpTest, MoreStatesThanFitInMemoryDoNotFailASearch) {
  SeededRandom random(1);
  std::string text;
  for (int i = 0; i < 20'000; ++i) text += random.Below(2) == 0 ? 'a' : 'b';
  const std::string match = std::string(21, 'a') + "c";
  EXPECT_EQ(FindAll("a[ab]{20}c", text + match, 0, std::size_t{512} << 10), "<" + match + ">");
}

TEST(RegexpTest, ASearchIsCorrectOrFailsWithAnyAmountOfMemory) {
  std::string found = "aborted";
  for (std::size_t bytes = 0; found == "aborted"; bytes += 16) {
    found = FindAll("(a|b+){2,40}c", "xabbc aac", 1, bytes);
  }
  EXPECT_EQ(found, "<bb><a>");
}

}  // namespace
}  // namespace rutile::cop::testing
