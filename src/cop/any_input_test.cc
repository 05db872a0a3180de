// Checks with random input that no plan and no key-value pair can crash a node. These tests are
// most effective under the sanitizers.
#include <gtest/gtest.h>

#include <bit>
#include <cmath>
#include <cstdlib>

#include "base/random.h"
#include "cop/expr/signatures.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

class AnyInput : public ::testing::Test {
 protected:
  static int Rounds(int usual) {
    const char* scale = std::getenv("RUTILE_TEST_SCALE");
    return usual * (scale == nullptr ? 1 : std::atoi(scale));
  }

  template <class T>
  T OneOf(std::initializer_list<T> choices) {
    return choices.begin()[random_.Below(choices.size())];
  }

  std::int64_t AnyNumber() {
    return OneOf<std::int64_t>({0, 1, -1, INT64_MIN, INT64_MAX, 20261231235959, 99991231,
                                static_cast<std::int64_t>(random_.Next() >> random_.Below(64))});
  }

  std::string AnyString() {
    std::string text;
    for (std::uint64_t left = random_.Below(14); left > 0; --left) {
      text += OneOf({"",  "0", "12", "2026", "9999", "59", "-", "-",  ":",        ".",
                     " ", "+", "e",  "Z",    "T",    "%",  "_", "\\", "\xf0\x9f", "ß"});
    }
    return text;
  }

  tipb::FieldType AnyType(EvalType eval_type) {
    using enum SqlType;
    const std::array sql = {OneOf({kBigInt, kBigInt, kYear, kEnum, kSet, kBit}),
                            OneOf({kFloat, kDouble}),
                            kDecimal,
                            OneOf({kVarString, kChar}),
                            OneOf({kDate, kDateTime, kTimestamp}),
                            kDuration,
                            kJson,
                            kVector};
    tipb::FieldType type = TypeOf(sql[static_cast<std::size_t>(eval_type)],
                                  OneOf({-7, -1, 0, 3, 65, 300}), OneOf({-1, 0, 2, 6, 30, 200}));
    type.set_flag(OneOf({0U, 32U}));
    type.set_collate(OneOf({-63, kBinCollation, kGeneralCollation, -224, -255, -28, -249}));
    type.set_charset(OneOf({"binary", "utf8mb4", "gbk", "gb18030"}));
    type.add_elems("one");
    return type;
  }

  tipb::Expr AnyConstant(EvalType eval_type) {
    const tipb::FieldType type = AnyType(eval_type);
    if (random_.OneIn(10)) return Node(tipb::Null, type);
    const auto real = OneOf({0.0, 0.5, 1e308, 5e-324, 20261231235959.9, std::nan(""), HUGE_VAL,
                             std::bit_cast<double>(random_.Next())});
    const std::string digits =
        std::string(random_.Below(50), '9') + "." + std::string(random_.Below(31), '5');
    switch (eval_type) {
      case EvalType::kInt: return IntConstant(AnyNumber(), type);
      case EvalType::kReal:
        return Node(tipb::Float64, type,
                    ComparableInt(OneOf({0, -1}) ^ std::bit_cast<std::int64_t>(real)));
      case EvalType::kDecimal: return DecimalConstant(OneOf({"0", "-0"}) + digits);
      case EvalType::kString: return Node(tipb::String, type, AnyString());
      case EvalType::kDateTime: return Node(tipb::MysqlTime, type, ComparableInt(AnyNumber()));
      case EvalType::kDuration: return Node(tipb::MysqlDuration, type, ComparableInt(AnyNumber()));
      case EvalType::kJson:
        return Node(tipb::MysqlJson, type,
                    OneOf({"\x09", "\x0b", "\x0f"}) + ComparableInt(AnyNumber()));
      case EvalType::kVector:
        return Node(tipb::TiDBVectorFloat32, type,
                    std::string("\2\0\0\0", 4) + ComparableInt(AnyNumber()));
    }
    return {};
  }

  tipb::Expr AnyExpression(EvalType eval_type, int depth) {
    if (depth == 0) return AnyConstant(eval_type);
    const std::map<int, Signature>& all = Signatures::Supported().all();
    while (true) {
      const auto& [id, signature] =
          *std::next(all.begin(), static_cast<std::ptrdiff_t>(random_.Below(all.size())));
      const std::size_t count = 1 + random_.Below(3);
      if (signature.result != eval_type || !signature.argument(0, count)) continue;
      tipb::Expr call = Apply(id, {}, AnyType(eval_type));
      for (std::size_t i = 0; i < count; ++i) {
        *call.add_children() = AnyExpression(*signature.argument(i, count), depth - 1);
      }
      // A plan is rejected unless its interval units are constants that name one.
      const tipb::Expr unit = StringConstant(
          OneOf({"MICROSECOND", "SECOND", "WEEK", "YEAR", "YEAR_MONTH", "DAY_MICROSECOND"}));
      if (signature.function == "timestampdiff") *call.mutable_children(0) = unit;
      if (signature.function == "date_add" || signature.function == "date_sub") {
        *call.mutable_children(2) = unit;
      }
      return call;
    }
  }

  std::string Damaged(std::string bytes) {
    for (std::uint64_t left = random_.Below(4); left > 0 && !bytes.empty(); --left) {
      bytes[random_.Below(bytes.size())] =
          static_cast<char>(random_.OneIn(2) ? random_.Below(11) : random_.Next());
    }
    if (random_.OneIn(4)) bytes.resize(random_.Below(bytes.size() + 1));
    return bytes;
  }

  SeededRandom random_{1};
};

TEST_F(AnyInput, ExpressionsOfAnyValuesAndTypesProduceAResponse) {
  for (int i = 0; i < Rounds(4000); ++i) {
    tipb::DAGRequest plan = ScanOfRows(1);
    plan.set_encode_type(OneOf({tipb::TypeDefault, tipb::TypeChunk}));
    plan.set_time_zone_name(OneOf({"UTC", "America/New_York"}));
    plan.set_div_precision_increment(OneOf({0U, 4U, 99U}));
    *AddExecutor(&plan, tipb::TypeProjection)->mutable_projection()->add_exprs() =
        AnyExpression(static_cast<EvalType>(random_.Below(8)), 1 + i % 3);
    const Result<std::string> response = RunDag(plan, {{RowKey(1), RowOf(1, "")}});
    ASSERT_TRUE(response.ok()) << response.status().ToString() << plan.DebugString();
  }
}

TEST_F(AnyInput, DamagedPairsAreDecodedOrReportedAsCorruption) {
  const std::string index_key = "t" + ComparableInt(7) + "_i" + ComparableInt(1) + "\2\2k\3" +
                                ComparableInt(1) + "\6\3\1\x81\2";
  const Pairs pairs = {{RowKey(1), RowOf(1, "text")},
                       {RowKey(1), "\x08\2\x08\4\x08\4\x0a\3\1\1\1\1\x09\1\1\1"},
                       {index_key, std::string("\0\x7d\1\x7f\0\3\2\2k\x7e", 10) + ComparableInt(9) +
                                       RowOf(2, "restored")}};
  int read = 0;
  for (int i = 0; i < Rounds(4000); ++i) {
    tipb::DAGRequest plan = ScanOfRows();
    tipb::Executor* scan = plan.mutable_executors(0);
    if (random_.OneIn(2))
      scan->mutable_tbl_scan()->mutable_columns(1 + i % 2)->set_tp(
          AnyType(static_cast<EvalType>(random_.Below(6))).tp());
    const auto& [key, value] = pairs[random_.Below(pairs.size())];
    if (key == index_key) {
      scan->set_tp(tipb::TypeIndexScan);
      scan->mutable_idx_scan()->mutable_columns()->Add(scan->tbl_scan().columns().rbegin(),
                                                       scan->tbl_scan().columns().rend());
      if (random_.OneIn(2)) scan->mutable_idx_scan()->add_primary_column_ids(1);
    }
    const Result<std::string> response =
        RunDag(plan, {{random_.OneIn(3) ? Damaged(key) : key, Damaged(value)}});
    read += response.ok() ? 1 : 0;
    ASSERT_TRUE(response.ok() || response.status().code() == Code::kCorruption)
        << response.status().ToString();
  }
  EXPECT_GT(read, Rounds(100));
}

TEST_F(AnyInput, DamagedPlansAreRunOrRejected) {
  int run = 0;
  for (int i = 0; i < Rounds(4000); ++i) {
    tipb::DAGRequest plan = ScanOfRows(1);
    tipb::Executor* executor = AddExecutor(
        &plan,
        OneOf({tipb::TypeSelection, tipb::TypeTopN, tipb::TypeAggregation, tipb::TypeStreamAgg}));
    const tipb::Expr any = AnyExpression(static_cast<EvalType>(random_.Below(6)), i % 2);
    *executor->mutable_selection()->add_conditions() = any;
    *executor->mutable_topn()->add_order_by()->mutable_expr() = any;
    executor->mutable_topn()->set_limit(random_.Below(3));
    *executor->mutable_aggregation()->add_group_by() = random_.OneIn(2) ? any : ColumnAt(0);
    *executor->mutable_aggregation()->add_agg_func() =
        Node(static_cast<tipb::ExprType>(tipb::Count + static_cast<int>(random_.Below(10))),
             AnyType(static_cast<EvalType>(random_.Below(6))), "", {any});
    run += RunHandler(MakeDagHandler(Damaged(plan.SerializeAsString()), AmpleResources()),
                      {{RowKey(1), RowOf(1, "")}, {RowKey(2), RowOf(1, "a")}})
                   .ok()
               ? 1
               : 0;
  }
  EXPECT_GT(run, Rounds(400));
}

}  // namespace
}  // namespace rutile::cop::testing
