#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/hex.h"
#include "codec/memcomparable.h"
#include "cop/exec/index_lookup.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

using ::testing::HasSubstr;

std::string Unhex(std::string_view digits) { return *FromHex(digits); }
std::string IntDatum(std::int64_t value) { return "\3" + ComparableInt(value); }
std::string StringDatum(std::string_view text) { return "\1" + codec::EncodeMemcomparable(text); }
std::string IndexKey(const std::string& datums) {
  return "t" + ComparableInt(7) + "_i" + ComparableInt(1) + datums;
}

// Returns rows with handles from 0, the integer `handle % 3` and the string form of `handle /
// 1000`.
Pairs ManyRows(std::int64_t count) {
  Pairs pairs;
  for (std::int64_t i = 0; i < count; ++i) {
    pairs.emplace_back(RowKey(i), RowOf(i % 3, std::to_string(i / 1000)));
  }
  return pairs;
}

tipb::DAGRequest ScanOfIndex(std::initializer_list<tipb::ColumnInfo> columns,
                             std::initializer_list<std::int64_t> primary = {}) {
  tipb::DAGRequest plan;
  tipb::IndexScan* scan = AddExecutor(&plan, tipb::TypeIndexScan)->mutable_idx_scan();
  for (const tipb::ColumnInfo& column : columns) {
    plan.add_output_offsets(static_cast<std::uint32_t>(scan->columns_size()));
    *scan->add_columns() = column;
  }
  scan->mutable_primary_column_ids()->Add(primary.begin(), primary.end());
  return plan;
}

TEST(TableScans, ReadBothFormatsOfRows) {
  const Pairs pairs = {{RowKey(-1), Unhex("0802"
                                          "0809"
                                          "0804"
                                          "02046869")},
                       {RowKey(1), Unhex("8000"
                                         "0100"
                                         "0100"
                                         "0102"
                                         "0100"
                                         "fb")},
                       {RowKey(2), Unhex("8001"
                                         "0200"
                                         "0000"
                                         "0100000002000000"
                                         "0200000003000000"
                                         "000178")}};
  EXPECT_EQ(Select(ScanOfRows(), pairs), "-1 -5 'hi' 1 -5 NULL 2 256 'x' ");
}

TEST(TableScans, AnswerWithSomeBytesEvenWithoutRows) {
  EXPECT_NE(RunDag(ScanOfRows(), {}).value(), "");
  EXPECT_EQ(Select(ScanOfRows(), {}), "");
}

TEST(TableScans, FindColumnsWhosePositionChangesFromRowToRow) {
  const std::string only_second = Unhex("8000010001000201010079");  // Column 1 is NULL.
  const std::string none = Unhex("8000000002000102");
  EXPECT_EQ(Select(ScanOfRows(), {{RowKey(1), RowOf(5, "x")},
                                  {RowKey(2), only_second},
                                  {RowKey(3), none},
                                  {RowKey(4), RowOf(6, "z")}}),
            "1 5 'x' 2 NULL 'y' 3 NULL NULL 4 6 'z' ");
}

TEST(TableScans, GiveAColumnThatWasAddedLaterItsDefault) {
  tipb::DAGRequest plan = ScanOfRows(5);
  tipb::TableScan* scan = plan.mutable_executors(0)->mutable_tbl_scan();
  *scan->add_columns() = ColumnOf(9, SqlType::kBigInt);
  scan->mutable_columns(3)->set_default_val(IntDatum(42));
  *scan->add_columns() = ColumnOf(-3, SqlType::kBigInt);
  EXPECT_EQ(Select(plan, {{RowKey(1), RowOf(5, "a")}}), "1 5 'a' 42 7 ");
}

TEST(Scans, ReturnTheCommitTimestampOfEachRow) {
  tipb::DAGRequest plan = ScanOfRows(4);
  *plan.mutable_executors(0)->mutable_tbl_scan()->add_columns() = ColumnOf(-5, SqlType::kBigInt);
  EXPECT_EQ(Select(plan, ManyRows(2)), "0 0 '0' 100 1 1 '0' 101 ");
  const auto column = [](std::int64_t id) { return ColumnOf(id, SqlType::kBigInt); };
  const Pairs entries = {{IndexKey(IntDatum(8) + IntDatum(9)), "0"}};
  EXPECT_EQ(Select(ScanOfIndex({column(1), column(-1), column(-5), column(-3)}), entries),
            "8 9 100 7 ");
  EXPECT_EQ(Select(ScanOfIndex({column(1), column(-2), column(-5)}), entries), "8 7 100 ");
  EXPECT_THAT(Select(ScanOfIndex({column(-5), column(1)}), entries), HasSubstr("last columns"));
  EXPECT_THAT(Select(ScanOfIndex({column(-4)}), entries), HasSubstr("special column -4"));
}

TEST(TableScans, TakeAClusteredKeyFromTheRowFirst) {
  tipb::DAGRequest plan = ScanOfRows();
  tipb::TableScan* scan = plan.mutable_executors(0)->mutable_tbl_scan();
  *scan->mutable_columns(0) = ColumnOf(5, SqlType::kBigInt);
  scan->add_primary_column_ids(2);
  scan->add_primary_column_ids(5);
  const std::string key = RowKey(0).substr(0, 11) + StringDatum("sort key") + IntDatum(9);
  EXPECT_EQ(Select(plan, {{key, RowOf(1, "text")}}), "9 1 'text' ");
}

TEST(TableScans, NameTheKeyOfARowThatIsDamaged) {
  const std::string row = RowOf(1, "text");
  EXPECT_THAT(Select(ScanOfRows(), {{RowKey(1), row.substr(0, row.size() - 1)}}),
              HasSubstr(ToHex(RowKey(1))));
}

TEST(IndexScans, FindAnIntegerHandleInEachLayout) {
  const tipb::DAGRequest plan =
      ScanOfIndex({ColumnOf(2, SqlType::kVarString, kGeneralCollation),
                   ColumnOf(-1, SqlType::kBigInt), ColumnOf(-3, SqlType::kBigInt)});
  const std::string handle = Unhex("0000000000000005"), restored = Unhex("8000010000000202006162");
  EXPECT_EQ(Select(plan, {{IndexKey(StringDatum("AB") + IntDatum(-4)), "0"},
                          {IndexKey(StringDatum("AB")), handle},
                          {IndexKey(StringDatum("AB")), "\x08" + restored + handle},
                          {IndexKey(StringDatum("AB") + IntDatum(6)),
                           Unhex("007e") + ComparableInt(99) + restored}}),
            "'AB' -4 7 'AB' 5 7 'ab' 5 7 'ab' 6 99 ");
}

TEST(IndexScans, RestoreTheSpacesOfAClusteredKey) {
  const tipb::DAGRequest plan =
      ScanOfIndex({ColumnOf(1, SqlType::kBigInt), ColumnOf(2, SqlType::kVarString)}, {2});
  const std::string two_spaces = Unhex("80000100000002010002");
  EXPECT_EQ(Select(plan, {{IndexKey(IntDatum(1) + StringDatum("k")), Unhex("007d01")},
                          {IndexKey(IntDatum(2)),
                           Unhex("007d017f000a") + StringDatum("k") + two_spaces}}),
            "1 'k' 2 'k  ' ");
}

TEST(DagResponses, ChunkEncodingHasGoldenBytes) {
  tipb::DAGRequest plan = ScanOfRows();
  plan.set_encode_type(tipb::TypeChunk);
  plan.mutable_output_offsets()->erase(plan.output_offsets().begin());
  tipb::SelectResponse response;
  ASSERT_TRUE(response.ParseFromString(
      RunDag(plan, {{RowKey(1), RowOf(5, "ab")}, {RowKey(2), Unhex("00")}}).value()));
  EXPECT_EQ(response.encode_type(), tipb::TypeChunk);
  EXPECT_EQ(ToHex(response.chunks(0).rows_data()),
            "020000000100000001"
            "0500000000000000"
            "0000000000000000"
            "020000000100000001"
            "0000000000000000"
            "0200000000000000"
            "0200000000000000"
            "6162");
}

TEST(BatchExecutors, SelectionAndLimitReportTheirRowCounts) {
  tipb::DAGRequest plan = ScanOfRows(1);
  plan.set_collect_execution_summaries(true);
  *AddExecutor(&plan, tipb::TypeSelection)->mutable_selection()->add_conditions() =
      Apply(tipb::GTInt, {ColumnAt(0), IntConstant(199)});
  AddExecutor(&plan, tipb::TypeLimit)->mutable_limit()->set_limit(2);
  const Result<std::string> answer = RunDag(plan, ManyRows(5000));
  EXPECT_EQ(FormatResponse(answer), "200 201 ");
  tipb::SelectResponse response;
  ASSERT_TRUE(response.ParseFromString(answer.value()));
  ASSERT_EQ(response.execution_summaries_size(), 3);
  EXPECT_EQ(response.execution_summaries(0).num_produced_rows(), 384U)
      << "two batches, and no more";
  EXPECT_EQ(response.execution_summaries(1).num_produced_rows(), 184U);
  EXPECT_EQ(response.execution_summaries(2).num_produced_rows(), 2U);
}

TEST(BatchExecutors, TopNSortsBySeveralKeysOverManyBatches) {
  tipb::DAGRequest plan = ScanOfRows();
  tipb::TopN* top = AddExecutor(&plan, tipb::TypeTopN)->mutable_topn();
  top->set_limit(3);
  for (const tipb::Expr& key : {ColumnAt(1), ColumnAt(2, SqlType::kVarString)}) {
    tipb::ByItem* item = top->add_order_by();
    *item->mutable_expr() = key;
    item->set_desc(true);
  }
  EXPECT_EQ(Select(plan, ManyRows(3005)), "3002 2 '3' 2000 2 '2' 2003 2 '2' ");
  top->mutable_order_by(1)->mutable_expr()->mutable_field_type()->set_collate(-8);
  top->set_limit(1);
  EXPECT_EQ(Select(plan, ManyRows(2)), "0 0 '0' 1 1 '0' ")
      << "TiDB sorts by an unsupported collation itself";
}

TEST(BatchExecutors, TopNAndLimitRestartInEachPartition) {
  tipb::DAGRequest top = ScanOfRows(1), limit = ScanOfRows(1);
  tipb::TopN* top_n = AddExecutor(&top, tipb::TypeTopN)->mutable_topn();
  top_n->set_limit(2);
  *top_n->add_partition_by()->mutable_expr() = ColumnAt(2, SqlType::kVarString);
  *top_n->add_order_by()->mutable_expr() = ColumnAt(0);
  top_n->mutable_order_by(0)->set_desc(true);
  tipb::Limit* first = AddExecutor(&limit, tipb::TypeLimit)->mutable_limit();
  first->set_limit(2);
  *first->mutable_partition_by() = top_n->partition_by();
  EXPECT_EQ(Select(top, ManyRows(2001)), "999 998 1999 1998 2000 ");
  EXPECT_EQ(Select(limit, ManyRows(2001)), "0 1 1000 1001 2000 ");

  // With these lengths, partitions end inside of batches and at their boundaries.
  for (const int length : {1, 2, 3, 127, 128, 129}) {
    Pairs pairs;
    std::string last_two, first_two;
    for (int i = 0; i < 5 * length + 400 / length * length; ++i) {
      pairs.emplace_back(RowKey(i), RowOf(0, std::to_string(i / length) + (i % 2 == 0 ? "" : " ")));
      if (i % length >= 2) continue;
      first_two += std::to_string(i) + " ";
      last_two += std::to_string(i - 2 * (i % length) + length - 1) + " ";
    }
    EXPECT_EQ(Select(top, pairs), last_two) << length;
    EXPECT_EQ(Select(limit, pairs), first_two) << length;
  }
}

TEST(BatchExecutors, ALimitOverAPrefixKeepsTheRowsThatTieWithItsLast) {
  tipb::DAGRequest plan = ScanOfRows(1);
  plan.set_collect_execution_summaries(true);
  tipb::Limit* limit = AddExecutor(&plan, tipb::TypeLimit)->mutable_limit();
  *limit->add_truncate_key_expr() = ColumnAt(2, SqlType::kVarString);
  for (const auto& [wanted, kept] :
       {std::pair(0U, 0U), {1U, 1000U}, {1000U, 1000U}, {1001U, 2000U}}) {
    limit->set_limit(wanted);
    tipb::SelectResponse response;
    ASSERT_TRUE(response.ParseFromString(RunDag(plan, ManyRows(9000)).value()));
    EXPECT_EQ(response.execution_summaries(1).num_produced_rows(), kept);
    EXPECT_LT(response.execution_summaries(0).num_produced_rows(), 3000U);
  }
}

TEST(IndexLookups, HandBackAllRowsIfNobodyLooksThemUp) {
  const Pairs entries = {{IndexEntryKey(1, 8), "0"}, {IndexEntryKey(2, 5), "0"}};
  EXPECT_EQ(Select(LookUpOfRows(), entries), "| 8 5 ");
  EXPECT_EQ(FormatResponse(RunHandler(MakeDagHandler(LookUpOfRows().SerializeAsString(),
                                                     AmpleResources(), {.looks_up_rows = true}),
                                      entries)),
            "| 5 8 ");
}

TEST(IndexLookups, FindTheRowKeyOfEachKindOfHandle) {
  const auto row_key = [](const tipb::DAGRequest& plan, const std::string& key,
                          const std::string& value) {
    const RequestHandlerPtr handler =
        MakeDagHandler(plan.SerializeAsString(), AmpleResources(), {.looks_up_rows = true}).value();
    handler->Consume(key, value, mvcc::Timestamp(1));
    EXPECT_TRUE(handler->EndBatch().ok());
    handler->index_lookup()->BeginRound();
    return std::string(handler->index_lookup()->keys().front());
  };
  tipb::DAGRequest plan = LookUpOfRows();
  EXPECT_EQ(row_key(plan, IndexEntryKey(1, -4, 9), "0"), RowKey(-4, 9));
  EXPECT_EQ(row_key(plan, IndexKey(IntDatum(1)), Unhex("0000000000000005")), RowKey(5));
  tipb::IndexScan* index = plan.mutable_executors(0)->mutable_idx_scan();
  *index->mutable_columns(1) = ColumnOf(2, SqlType::kVarString);
  index->add_primary_column_ids(2);
  const std::string clustered = RowKey(0).substr(0, 11) + StringDatum("k");
  EXPECT_EQ(row_key(plan, IndexKey(IntDatum(1) + StringDatum("k")), Unhex("007d01")), clustered);
  EXPECT_EQ(row_key(plan, IndexKey(IntDatum(1)), Unhex("007d017f000a") + StringDatum("k")),
            clustered);
}

TEST(IndexLookups, RejectAnyOtherTreeOfExecutors) {
  std::vector<tipb::DAGRequest> plans(5, LookUpOfRows());
  plans[0].mutable_executors(0)->clear_parent_idx();
  plans[1].mutable_executors(1)->set_parent_idx(0);
  plans[2].clear_intermediate_output_channels();
  plans[3].mutable_executors()->SwapElements(0, 2);
  plans[4].mutable_executors()->RemoveLast();
  for (const tipb::DAGRequest& plan : plans)
    EXPECT_THAT(Select(plan, {}), HasSubstr("form a chain"));
}

TEST(BatchExecutors, HashAndStreamAggregationGiveTheSameGroups) {
  for (const tipb::ExecType how : {tipb::TypeAggregation, tipb::TypeStreamAgg}) {
    tipb::DAGRequest plan = ScanOfRows(5);
    tipb::Aggregation* groups = AddExecutor(&plan, how)->mutable_aggregation();
    *groups->add_agg_func() = Node(tipb::Avg, TypeOf(SqlType::kDecimal), "", {ColumnAt(1)});
    *groups->add_agg_func() = Node(tipb::Max, TypeOf(SqlType::kBigInt), "", {ColumnAt(0)});
    *groups->add_agg_func() = Node(tipb::First, TypeOf(SqlType::kBigInt), "", {ColumnAt(0)});
    *groups->add_group_by() = ColumnAt(2, SqlType::kVarString);
    EXPECT_EQ(Select(plan, ManyRows(2001)),
              "1000 999 999 0 '0' 1000 1000 1999 1000 '1' 1 2 2000 2000 '2' ");
    EXPECT_EQ(Select(plan, {}), "");
  }
}

TEST(BatchExecutors, DistinguishGroupKeysWithTheSameLowBits) {
  tipb::DAGRequest plan = ScanOfRows(2);
  tipb::Aggregation* groups = AddExecutor(&plan, tipb::TypeAggregation)->mutable_aggregation();
  *groups->add_agg_func() = Node(tipb::Count, TypeOf(SqlType::kBigInt), "", {ColumnAt(0)});
  *groups->add_group_by() = ColumnAt(1);
  Pairs pairs;
  for (const std::int64_t number : {0, 1 << 20, -1, 0, -1, 1 << 20, 0}) {
    pairs.emplace_back(RowKey(std::ssize(pairs)), number < 0 ? Unhex("00") : RowOf(number, ""));
  }
  EXPECT_EQ(Select(plan, pairs), "3 0 2 1048576 2 NULL ");
}

TEST(BatchExecutors, AggregationFlushesGroupsAtItsMemoryLimit) {
  tipb::DAGRequest plan = ScanOfRows(1);
  *AddExecutor(&plan, tipb::TypeAggregation)->mutable_aggregation()->add_group_by() =
      ColumnAt(2, SqlType::kVarString);
  const RequestHandlerPtr handler =
      MakeDagHandler(plan.SerializeAsString(), AmpleResources()).value();
  for (int i = 0; i < 400; ++i) {
    handler->Consume(RowKey(i), RowOf(0, std::to_string(i) + std::string(60'000, '.')),
                     mvcc::Timestamp(1));
    ASSERT_TRUE(handler->EndBatch().ok());
  }
  EXPECT_GT(handler->response_rows(), 200U);
}

TEST(Plans, AreRejectedBeforeARowIsRead) {
  tipb::DAGRequest plan = ScanOfRows();
  AddExecutor(&plan, tipb::TypeJoin);
  EXPECT_THAT(Select(plan, {}), HasSubstr("TypeJoin (7) is not supported"));
  EXPECT_THAT(Select(ScanOfRows(4), {}), HasSubstr("more than the 3 columns"));
  EXPECT_THAT(Select(tipb::DAGRequest(), {}), HasSubstr("list of 1 to"));
  EXPECT_THAT(FormatResponse(RunHandler(MakeDagHandler("\xff", AmpleResources()), {})),
              HasSubstr("not a valid tipb.DAGRequest"));
}

}  // namespace
}  // namespace rutile::cop::testing
