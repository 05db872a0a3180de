#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/crc64.h"
#include "cop/analyze/cm_sketch.h"
#include "cop/testing/plans.h"

namespace rutile::cop::testing {
namespace {

template <class Response>
Response RunAnalyze(const tipb::AnalyzeReq& request, const Pairs& pairs) {
  Response response;
  EXPECT_TRUE(response.ParseFromString(
      RunHandler(MakeAnalyzeHandler(request.SerializeAsString(), 1, AmpleResources()), pairs)
          .value()));
  return response;
}

double EstimateNdv(const tipb::FMSketch& sketch) {
  return static_cast<double>(sketch.mask() + 1) * sketch.hashset_size();
}

// Returns the smallest of the counters that `value` has in `sketch`.
std::uint32_t EstimateCount(const tipb::CMSketch& sketch, const std::string& value) {
  CmSketch alone =
      CmSketch::Make(sketch.rows_size(), sketch.rows(0).counters_size(), AmpleResources().memory)
          .value();
  alone.Add(value);
  tipb::CMSketch marks;
  alone.ToProto(&marks);
  std::uint32_t count = UINT32_MAX;
  for (int row = 0; row < sketch.rows_size(); ++row) {
    const auto& counters = marks.rows(row).counters();
    const auto column = static_cast<int>(std::ranges::find(counters, 1U) - counters.begin());
    count = std::min(count, sketch.rows(row).counters(column));
  }
  return count;
}

tipb::AnalyzeReq Version1Request(tipb::AnalyzeType type) {
  tipb::AnalyzeReq request;
  request.set_tp(type);
  const auto set_sizes = [](auto* part) {
    part->set_bucket_size(8);
    part->set_sketch_size(1000);
    part->set_cmsketch_depth(5);
    part->set_cmsketch_width(2048);
  };
  set_sizes(request.mutable_idx_req());
  set_sizes(request.mutable_col_req());
  request.mutable_idx_req()->set_num_columns(2);
  request.mutable_col_req()->set_sample_size(50);
  *request.mutable_col_req()->mutable_columns_info() =
      ScanOfRows().executors(0).tbl_scan().columns();
  return request;
}

TEST(CmSketches, ChooseTheCountersByMurmurHash3) {
  struct Case {
    std::string_view value;
    std::uint64_t first;
    std::uint64_t second;
  };
  for (const Case& known : {Case{"hello", 0xcbd8a7b341bd9b02, 0x5b1e906a48ae1d19},
                            Case{"The quick brown fox jumps over the lazy dog.", 0xcd99481f9ee902c9,
                                 0x695da1a38987b6e7}}) {
    CmSketch sketch = CmSketch::Make(3, 9973, AmpleResources().memory).value();
    sketch.Add(known.value, 7);
    tipb::CMSketch out;
    sketch.ToProto(&out);
    std::uint64_t hash = known.first;
    for (const tipb::CMSketchRow& row : out.rows()) {
      EXPECT_EQ(row.counters(static_cast<int>(hash % 9973)), 7U);
      hash += known.second;
    }
  }
}

TEST(CmSketches, AreRejectedIfTheyAreTooLarge) {
  MemoryBudget budget(std::size_t{1} << 20);
  EXPECT_EQ(CmSketch::Make(INT32_MAX, 1, budget).status().code(), Code::kInvalidArgument);
  EXPECT_EQ(CmSketch::Make(1024, INT32_MAX, budget).status().code(), Code::kResourceExhausted);
}

TEST(Statistics, Version1SamplesEachColumnInTheOrderOfTheRows) {
  Pairs pairs;
  for (int i = 0; i < 400; ++i) {
    pairs.emplace_back(RowKey(i),
                       i % 4 == 0 ? std::string(1, '\0') : RowOf(i, i % 2 == 0 ? "a" : "a "));
  }
  const auto found = RunAnalyze<tipb::AnalyzeColumnsResp>(Version1Request(tipb::TypeColumn), pairs);
  EXPECT_EQ(found.pk_hist().ndv(), 400);
  EXPECT_EQ(DecodeIntDatum(found.pk_hist().buckets().rbegin()->upper_bound()), 399);
  ASSERT_EQ(found.collectors_size(), 2);
  const tipb::SampleCollector& numbers = found.collectors(0);
  EXPECT_EQ(numbers.null_count(), 100);
  EXPECT_EQ(numbers.count(), 300);
  EXPECT_EQ(EstimateNdv(numbers.fm_sketch()), 300);
  ASSERT_EQ(numbers.samples_size(), 50);
  EXPECT_TRUE(std::ranges::is_sorted(numbers.samples(), {}, DecodeIntDatum));
  EXPECT_GT(DecodeIntDatum(numbers.samples(49)), 300);
  EXPECT_EQ(EstimateCount(numbers.cm_sketch(), "\x08\x06"), 1U);
  EXPECT_EQ(EstimateCount(found.collectors(1).cm_sketch(), "\2\2a"), 300U)
      << "strings count by their sort keys";
}

TEST(Statistics, Version1CountsEachPrefixOfAnIndexOrAClusteredKey) {
  const auto datum = [](int value) { return "\3" + ComparableInt(value); };
  for (const tipb::AnalyzeType type : {tipb::TypeIndex, tipb::TypeCommonHandle, tipb::TypeMixed}) {
    const std::string prefix =
        type == tipb::TypeIndex ? IndexEntryKey(0, 0).substr(0, 19) : RowKey(0).substr(0, 11);
    Pairs pairs;
    for (int i = 0; i < 100; ++i)
      pairs.emplace_back(prefix + datum(i / 10) + datum(i), RowOf(i, ""));
    tipb::AnalyzeReq request = Version1Request(type);
    request.mutable_col_req()->mutable_columns_info()->DeleteSubrange(0, 1);
    tipb::AnalyzeIndexResp index;
    if (type == tipb::TypeMixed) {
      const auto both = RunAnalyze<tipb::AnalyzeMixedResp>(request, pairs);
      EXPECT_EQ(both.columns_resp().collectors(1).count(), 100);
      index = both.index_resp();
    } else {
      index = RunAnalyze<tipb::AnalyzeIndexResp>(request, pairs);
    }
    EXPECT_EQ(index.hist().ndv(), 100);
    EXPECT_EQ(index.hist().buckets(0).lower_bound(), datum(0) + datum(0));
    EXPECT_EQ(EstimateCount(index.cms(), datum(3)), 10U);
    EXPECT_EQ(EstimateCount(index.cms(), datum(3) + datum(33)), 1U);
  }
}

TEST(Statistics, RowSamplingCountsAllRowsAndSamplesSome) {
  Pairs pairs;
  for (int i = 0; i < 4000; ++i)
    pairs.emplace_back(RowKey(i),
                       i % 4 == 0 ? std::string(1, '\0') : RowOf(i % 10, i % 2 == 0 ? "a" : "a "));
  tipb::AnalyzeReq request;
  request.set_tp(tipb::TypeFullSampling);
  tipb::AnalyzeColumnsReq* columns = request.mutable_col_req();
  *columns->mutable_columns_info() = ScanOfRows().executors(0).tbl_scan().columns();
  columns->set_sketch_size(500);
  columns->set_sample_size(100);
  auto found = RunAnalyze<tipb::AnalyzeColumnsResp>(request, pairs).row_collector();
  EXPECT_EQ(found.count(), 4000);
  EXPECT_THAT(found.null_counts(), ::testing::ElementsAre(0, 1000, 1000));
  EXPECT_NEAR(EstimateNdv(found.fm_sketch(0)), 4000, 600);
  EXPECT_EQ(EstimateNdv(found.fm_sketch(1)), 10);
  EXPECT_EQ(EstimateNdv(found.fm_sketch(2)), 1) << "the collation ignores trailing spaces";
  ASSERT_EQ(found.samples_size(), 100);
  EXPECT_NEAR(
      static_cast<double>(std::ranges::count_if(
          found.samples(), [](const auto& row) { return DecodeIntDatum(row.row(0)) < 2000; })),
      50, 20);

  columns->set_sample_size(0);
  columns->set_sample_rate(0.25);
  EXPECT_NEAR(RunAnalyze<tipb::AnalyzeColumnsResp>(request, pairs).row_collector().samples_size(),
              1000, 120);
}

TEST(Statistics, ColumnSizesFollowTheStoredFormatAsInTikv) {
  // Each row has the number 3. The first is in format v2, and the second in v1, without a string.
  const Pairs pairs = {{RowKey(0), RowOf(3, std::string(64, 'a'))},
                       {RowKey(1), "\x08\x02\x08\x06"}};
  tipb::AnalyzeReq request;
  request.set_tp(tipb::TypeFullSampling);
  tipb::AnalyzeColumnsReq* columns = request.mutable_col_req();
  *columns->mutable_columns_info() = ScanOfRows().executors(0).tbl_scan().columns();
  tipb::AnalyzeColumnGroup* group = columns->add_column_groups();
  group->add_column_offsets(1);
  group->add_column_offsets(2);
  columns->set_sketch_size(500);
  const auto found = RunAnalyze<tipb::AnalyzeColumnsResp>(request, pairs).row_collector();
  EXPECT_THAT(found.total_size(), ::testing::ElementsAre(8 + 8, 8 + 1, 2 + 64, 9 + 66));
}

TEST(Statistics, IndexAnalysisBuildsAHistogramAndATopN) {
  Pairs pairs;
  const auto datum = [](int value) { return "\3" + ComparableInt(value); };
  for (int i = 0; i < 1000; ++i) {
    pairs.emplace_back(std::string(19, 't') + datum(std::max(i, 299)) + datum(i), "0");
  }
  tipb::AnalyzeReq request;
  request.mutable_idx_req()->set_num_columns(1);
  request.mutable_idx_req()->set_bucket_size(8);
  request.mutable_idx_req()->set_top_n_size(1);
  request.mutable_idx_req()->set_version(2);
  const auto found = RunAnalyze<tipb::AnalyzeIndexResp>(request, pairs);
  EXPECT_EQ(found.hist().ndv(), 701);
  ASSERT_THAT(found.hist().buckets_size(), ::testing::AllOf(::testing::Gt(3), ::testing::Le(8)));
  EXPECT_EQ(found.hist().buckets(0).lower_bound(), datum(299));
  for (const tipb::Bucket& bucket : found.hist().buckets()) {
    EXPECT_EQ(bucket.count() - 1, DecodeIntDatum(bucket.upper_bound()));
  }
  EXPECT_EQ(found.cms().top_n(0).count(), 300U);
}

TEST(Checksums, XorTheCrcsOfAllPairsUnderTheirOldPrefix) {
  tipb::ChecksumRequest request;
  request.mutable_rule()->set_new_prefix("new");
  request.mutable_rule()->set_old_prefix("o");
  const auto run = [&](const Pairs& pairs) {
    return RunHandler(MakeChecksumHandler(request.SerializeAsString(), AmpleResources()), pairs);
  };
  tipb::ChecksumResponse sums;
  ASSERT_TRUE(sums.ParseFromString(run({{"new1", "a"}, {"new2", "bc"}}).value()));
  EXPECT_EQ(sums.checksum(), codec::Crc64("o1a") ^ codec::Crc64("o2bc"));
  EXPECT_EQ(sums.total_kvs(), 2U);
  EXPECT_EQ(sums.total_bytes(), 7U);
  EXPECT_FALSE(run({{"other", ""}}).ok());
}

// Clients stop adding up the regions' sums at a response without bytes.
TEST(Checksums, TheResponseForNoPairsIsNotEmpty) {
  const std::string response = RunHandler(MakeChecksumHandler("", AmpleResources()), {}).value();
  EXPECT_FALSE(response.empty());
  tipb::ChecksumResponse sums;
  ASSERT_TRUE(sums.ParseFromString(response));
  EXPECT_EQ(sums.ByteSizeLong(), 0U);
}

}  // namespace
}  // namespace rutile::cop::testing
