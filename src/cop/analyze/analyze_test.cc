#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/crc64.h"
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
  EXPECT_THAT(FormatResponse(RunHandler(
                  MakeAnalyzeHandler(request.SerializeAsString(), 1, AmpleResources()), {})),
              ::testing::HasSubstr("tidb_analyze_version"));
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

}  // namespace
}  // namespace rutile::cop::testing
