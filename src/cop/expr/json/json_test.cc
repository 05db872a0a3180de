// The golden files compare the JSON functions with TiDB. These tests cover corrupt input,
// limits, and where TiKV differs from TiDB.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "base/random.h"
#include "cop/expr/json/edit.h"
#include "cop/expr/json/parser.h"
#include "cop/expr/json/printer.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

using ::testing::HasSubstr;

std::string Repeated(std::string_view text, int count) {
  std::string all;
  for (int i = 0; i < count; ++i) all += text;
  return all;
}

std::string LargeObject() { return "{\"" + std::string(60'000, 'k') + "\": null}"; }

// A clock that advances by a second whenever it is read.
class HurryingClock final : public Clock {
 public:
  Instant Now() const override { return now_ += Seconds(1); }
  std::uint64_t WallMillis() const override { return 0; }

 private:
  mutable Instant now_ = {};
};

class JsonTest : public ::testing::Test {
 protected:
  JsonTest() { context_.BeginStep(); }

  Json Parse(std::string_view text) { return writer_.Keep(ParseJson(text, writer_).value()); }
  std::string Print(const Json& json) {
    Scratch<char> text(memory_);
    PrintJson(json, text);
    return std::string(text.view());
  }
  static std::string Encoded(const Json& json) {
    std::string bytes;
    json.Encode(&bytes);
    return bytes;
  }
  static bool IsAccepted(std::string_view bytes) { return Json::Consume(&bytes).has_value(); }
  tipb::Expr Document(std::string_view text) {
    return Node(tipb::MysqlJson, TypeOf(SqlType::kJson), Encoded(Parse(text)));
  }
  // Returns the result of a call and its warnings. JSON is shown as text.
  static std::string Evaluate(int signature, std::initializer_list<tipb::Expr> arguments,
                              const tipb::FieldType& type = TypeOf(SqlType::kJson)) {
    const tipb::Expr call = Apply(signature, arguments, type);
    if (static_cast<SqlType>(type.tp()) == SqlType::kJson) {
      return Evaluate(tipb::CastJsonAsString, {call}, TypeOf(SqlType::kVarString));
    }
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() = call;
    return Select(plan, {{RowKey(1), RowOf(0, "")}});
  }
  std::string Extract(std::string_view document, const std::string& path) {
    return Evaluate(tipb::JsonExtractSig, {Document(document), StringConstant(path)});
  }

  MemoryBudget memory_{std::size_t{4} << 20};
  HurryingClock clock_;
  Context context_{Session(), {.memory = memory_, .clock = clock_}};
  JsonWriter writer_{context_};
  JsonPath path_{context_};
};

TEST_F(JsonTest, DamagedDocumentsAreRejectedOrSafeToUse) {
  const std::string intact =
      Encoded(Parse(R"({"a": [1, null, {"b": "text"}], "c": 2.5, "d": [true, []]})"));
  for (std::size_t size = 0; size < intact.size(); ++size) {
    EXPECT_FALSE(IsAccepted(intact.substr(0, size))) << size;
  }
  SeededRandom random(1);
  int accepted = 0;
  for (int i = 0; i < 3000; ++i) {
    std::string bytes = intact;
    bytes[random.Below(bytes.size())] = static_cast<char>(random.Below(i % 2 == 0 ? 20 : 256));
    std::string_view rest = bytes;
    const std::optional<Json> json = Json::Consume(&rest);
    if (!json) continue;
    ++accepted;
    EXPECT_THAT(Print(*json), ::testing::Not(::testing::IsEmpty()));
    EXPECT_TRUE(IsAccepted(Encoded(MergeJson(*json, *json, writer_).value())));
  }
  EXPECT_GT(accepted, 100);
}

// Elements that share their bytes could make a small document take exponential time.
TEST_F(JsonTest, OverlappingElementsAreRejected) {
  std::string bytes = Encoded(Parse("[1, 2]"));
  ASSERT_TRUE(IsAccepted(bytes));
  constexpr std::size_t kFirstOffset = 1 + Json::kHeaderBytes + 1;
  bytes[kFirstOffset + Json::kValueEntryBytes] = bytes[kFirstOffset];
  EXPECT_FALSE(IsAccepted(bytes));
}

TEST_F(JsonTest, StoredAndComputedDocumentsHaveABoundedDepth) {
  const auto nested = [this](std::size_t depth) {
    for (std::size_t i = 0; i < depth; ++i) writer_.Open(JsonType::kArray);
    while (depth > 0) writer_.Close(--depth);
    return writer_.Finish().value();
  };
  EXPECT_TRUE(IsAccepted(Encoded(nested(400))));
  EXPECT_FALSE(IsAccepted(Encoded(nested(401))));
  EXPECT_TRUE(CheckJsonDepth(nested(400), context_));
  EXPECT_FALSE(CheckJsonDepth(nested(401), context_));
}

TEST_F(JsonTest, TextHasAtMost127Levels) {
  const auto nested = [](int depth) { return Repeated("[", depth) + Repeated("]", depth); };
  EXPECT_FALSE(IsValidJson(nested(128)));
  EXPECT_TRUE(ParseJson(nested(127), writer_));
  EXPECT_FALSE(ParseJson(nested(10000), writer_));
  EXPECT_EQ(context_.error().value().code, 3140);
}

TEST_F(JsonTest, InvalidUtf8IsNotParsedButPrinted) {
  EXPECT_FALSE(ParseJson("\"\xff\"", writer_));
  EXPECT_EQ(Print(Json(JsonType::kString, "\2\xff!")), R"("\ufffd!")");
}

TEST_F(JsonTest, ADocumentThatExceedsTheBudgetFailsTheQuery) {
  EXPECT_FALSE(ParseJson("[" + Repeated("1,", 200000) + "1]", writer_));
  EXPECT_EQ(context_.status().code(), Code::kResourceExhausted);
}

TEST_F(JsonTest, APathHasABoundedNumberOfLegs) {
  ASSERT_TRUE(path_.Parse("$" + Repeated("[0]", 1000)));
  EXPECT_EQ(Print(path_.Find(Parse("7")).value()), "7");
  EXPECT_FALSE(path_.Parse("$" + Repeated("[0]", 1001)));
  EXPECT_THAT(context_.status().ToString(), HasSubstr("1000 legs"));
}

TEST_F(JsonTest, APathThatTakesExponentialTimeMeetsTheDeadline) {
  const Json document = Parse(Repeated("[", 60) + Repeated("]", 60));
  ASSERT_TRUE(path_.Parse("$" + Repeated("**[0]", 30)));
  EXPECT_FALSE(path_.Extract(document, writer_));
  EXPECT_EQ(context_.status().code(), Code::kDeadlineExceeded);
}

// A call may have any number of arguments. In the next three tests, each of them costs time in
// proportion to a large document, but writes next to nothing.
TEST_F(JsonTest, RepeatedDepthChecksMeetTheDeadline) {
  const Json document = Parse(LargeObject());
  for (int i = 0; i < 1000; ++i) CheckJsonDepth(document, context_);
  EXPECT_EQ(context_.status().code(), Code::kDeadlineExceeded);
}

TEST_F(JsonTest, RepeatedPatchesThatRemoveKeysMeetTheDeadline) {
  const Json patch = Parse(LargeObject());
  for (int i = 0; i < 1000; ++i) PatchJson(Json(), patch, writer_);
  EXPECT_EQ(context_.status().code(), Code::kDeadlineExceeded);
}

TEST_F(JsonTest, RepeatedSearchesOfDescendantsMeetTheDeadline) {
  const Json document = Parse(LargeObject());
  ASSERT_TRUE(path_.Parse("$.absent**.a"));
  for (int i = 0; i < 1000; ++i) path_.WriteMatches(document, writer_);
  EXPECT_EQ(context_.status().code(), Code::kDeadlineExceeded);
}

TEST_F(JsonTest, ParsingALargeFlatArrayMeetsTheDeadline) {
  MemoryBudget memory(std::size_t{64} << 20);
  Context context(Session(), {.memory = memory, .clock = clock_, .max_step_time = Seconds(2)});
  context.BeginStep();
  JsonWriter writer(context);
  // The text is long, but the document is small.
  EXPECT_FALSE(ParseJson("[" + Repeated("0." + std::string(1000, '0') + ",", 5000) + "1]", writer));
  EXPECT_EQ(context.status().code(), Code::kDeadlineExceeded);
}

TEST_F(JsonTest, SearchingManyObjectsForALongKeyMeetsTheDeadline) {
  const auto search = [&](const std::string& wanted) {
    tipb::DAGRequest plan = ScanOfRows(1);
    *AddExecutor(&plan, tipb::TypeSelection)->mutable_selection()->add_conditions() = Apply(
        tipb::JsonContainsSig, {Document("[" + Repeated("{},", 1000) + "1]"), Document(wanted)});
    const Resources resources{.memory = AmpleResources().memory, .clock = clock_};
    return RunHandler(MakeDagHandler(plan.SerializeAsString(), resources, {}),
                      {{RowKey(1), RowOf(0, "")}})
        .status();
  };
  EXPECT_TRUE(search(R"({"k": null})").ok());
  EXPECT_EQ(search(LargeObject()).code(), Code::kDeadlineExceeded);
}

TEST_F(JsonTest, EqualNumbersShareAGroup) {
  const auto key = [this](std::string_view text) {
    std::string bytes;
    Parse(text).AppendGroupKey(&bytes);
    return bytes;
  };
  EXPECT_EQ(key(R"({"a": [3]})"), key(R"({"a": [3.0]})"));
  EXPECT_NE(key("9007199254740993"), key("9007199254740992"));
  EXPECT_NE(key("[[1], 2]"), key("[[1, 2]]"));
}

TEST_F(JsonTest, StoredDocumentsAreSortedGroupedAndValidated) {
  Pairs pairs;
  for (const char* text : {"[1]", "3.0", R"("a")", "3", "null"}) {
    pairs.emplace_back(RowKey(std::ssize(pairs)), RowOf(0, Encoded(Parse(text))));
  }
  tipb::DAGRequest scan = ScanOfRows(1);
  *scan.mutable_executors(0)->mutable_tbl_scan()->mutable_columns(2) = ColumnOf(2, SqlType::kJson);
  const tipb::Expr document = ColumnAt(2, SqlType::kJson);

  tipb::DAGRequest sorted = scan;
  tipb::TopN* top = AddExecutor(&sorted, tipb::TypeTopN)->mutable_topn();
  top->set_limit(2);
  *top->add_order_by()->mutable_expr() = document;
  top->mutable_order_by(0)->set_desc(true);
  EXPECT_EQ(Select(sorted, pairs), "0 2 ");

  tipb::DAGRequest grouped = scan;
  tipb::Aggregation* groups = AddExecutor(&grouped, tipb::TypeAggregation)->mutable_aggregation();
  *groups->add_agg_func() = Node(tipb::Count, TypeOf(SqlType::kBigInt), "", {document});
  *groups->add_group_by() = document;
  EXPECT_EQ(Select(grouped, pairs), "1 2 1 1 ");

  pairs.emplace_back(RowKey(5), RowOf(0, "\3corrupt"));
  EXPECT_EQ(RunDag(sorted, pairs).status().code(), Code::kCorruption);
}

TEST_F(JsonTest, UnpairedSurrogatesAndHugeNumbersAreInvalid) {
  EXPECT_FALSE(IsValidJson(R"("\ud83d")"));
  EXPECT_FALSE(IsValidJson("[1e999]"));
  EXPECT_TRUE(IsValidJson(R"(["\ud83d\ude00", 1e-999])"));
}

TEST_F(JsonTest, ParsedNumbersHaveTheTypesOfTikv) {
  EXPECT_EQ(Parse("-0").type(), JsonType::kDouble);
  EXPECT_EQ(Parse("9223372036854775807").type(), JsonType::kUnsigned);
}

TEST_F(JsonTest, DoublesAndLineSeparatorsArePrintedAsInTikv) {
  EXPECT_EQ(Print(Parse(R"([1e-5, 1e-6, 1e-100, 1e15, 1e16, "\u2028"])")),
            "[0.00001, 1e-6, 1e-100, 1000000000000000.0, 1e16, \"\u2028\"]");
}

TEST_F(JsonTest, PathsHaveTheSyntaxOfTikv) {
  EXPECT_EQ(Extract(R"({"名": 1})", "$.名"), "'1' ");
  EXPECT_EQ(Extract(R"({"x": 1})", R"($."\x")"), "'1' ");
  EXPECT_EQ(Extract("[1, 2]", "$[last to 1]"), "'[2]' ");
  EXPECT_EQ(Extract("[1, 2]", "$[1 to]"), "error 3143");
}

TEST_F(JsonTest, AQuotedAsteriskIsAKey) {
  EXPECT_EQ(Extract(R"({"*": 1, "a": 2})", R"($."*")"), "'1' ");
}

TEST_F(JsonTest, OnlyAnArrayHasALastElement) { EXPECT_EQ(Extract("7", "$[last]"), "NULL "); }

TEST_F(JsonTest, TheLengthOfAWildcardIsNullAndThatOfARangeIsItsSize) {
  const tipb::FieldType type = TypeOf(SqlType::kBigInt);
  EXPECT_EQ(Evaluate(tipb::JsonLengthSig, {Document("[1]"), StringConstant("$[*]")}, type),
            "NULL ");
  EXPECT_EQ(Evaluate(tipb::JsonLengthSig, {Document("[1, 2]"), StringConstant("$[0 to 5]")}, type),
            "2 ");
}

TEST_F(JsonTest, SetAndMergeTakeNullForTheNullOfJson) {
  const tipb::Expr null = Node(tipb::Null, TypeOf(SqlType::kJson));
  EXPECT_EQ(Evaluate(tipb::JsonSetSig, {null, StringConstant("$[1]"), Document("1")}),
            "'[null, 1]' ");
  EXPECT_EQ(Evaluate(tipb::JsonMergeSig, {Document("1"), null}), "'[1, null]' ");
}

TEST_F(JsonTest, AppendingAnArrayAppendsItsElements) {
  EXPECT_EQ(Evaluate(tipb::JsonArrayAppendSig,
                     {Document("[1]"), StringConstant("$"), Document("[2, 3]")}),
            "'[1, 2, 3]' ");
}

TEST_F(JsonTest, ComparisonsFollowTikvAndSortingFollowsTidb) {
  EXPECT_TRUE(Parse("1") < Parse("1.000000001"));
  EXPECT_TRUE(Parse("1e-20") == Parse("2e-20"));
  const Json a = Parse(R"({"k": 1})");
  const Json b = Parse(R"({"k": 256})");
  EXPECT_TRUE(a > b);
  EXPECT_TRUE(std::is_lt(CompareValues(a, b, FieldType())));
}

TEST_F(JsonTest, ACastToAStringIsNotTruncated) {
  EXPECT_EQ(Evaluate(tipb::CastJsonAsString, {Document("true")}, TypeOf(SqlType::kVarString, 2)),
            "'true' ");
}

TEST_F(JsonTest, CastsToIntegersWrapNumbersAndClampStrings) {
  const tipb::FieldType type = TypeOf(SqlType::kBigInt);
  EXPECT_EQ(Evaluate(tipb::CastJsonAsInt, {Document("null")}, type), "0 ");
  EXPECT_EQ(Evaluate(tipb::CastJsonAsInt, {Document("18446744073709551615")}, type), "-1 ");
  EXPECT_EQ(Evaluate(tipb::CastJsonAsInt, {Document(R"("18446744073709551615")")}, type),
            "9223372036854775807 warning 1690 ");
}

TEST_F(JsonTest, CastsToDecimalsRoundIntegersAndDropFaultyStrings) {
  const tipb::FieldType type = TypeOf(SqlType::kDecimal, 20, 0);
  EXPECT_EQ(Evaluate(tipb::CastJsonAsDecimal, {Document("9007199254740993")}, type),
            "9007199254740992 ");
  EXPECT_EQ(Evaluate(tipb::CastJsonAsDecimal, {Document(R"("12abc")")}, type), "0 warning 1105 ");
}

TEST(VectorTest, AnIncompleteVectorIsRejected) {
  std::string_view bytes("\2\0\0\0\0\0\0\0", 8);
  EXPECT_FALSE(Vector::Consume(&bytes));
}

}  // namespace
}  // namespace rutile::cop::testing
