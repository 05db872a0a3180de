#include "store/read/local_reader.h"

#include <gtest/gtest.h>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

class LocalReaderTest : public testing::StoreComponents {
 protected:
  void StartLeader() {
    Start({MakeRegion(5, "a", "d", /*version=*/2, /*stores=*/1)});
    world_.RunFor(Seconds(3));
  }
  void Read(const RequestHeader& header) {
    reader_.Read(header,
                 [this](const ReadView* view, const RegionError* error) {
                   served_ = view != nullptr;
                   if (error != nullptr) error_ = *error;
                 },
                 {});
  }

  LoadSamples samples_;
  LocalReader reader_{{options_, deps_, registry_, samples_, log_metrics_.read_time, pacer_}};
  bool served_ = false;
  std::optional<RegionError> error_;
};

TEST_F(LocalReaderTest, ALeaseReadIsServedOnTheCallersThread) {
  StartLeader();
  Read({.region = RegionId(5)});
  EXPECT_TRUE(served_);
}

TEST_F(LocalReaderTest, WithoutALeaseAReadWaitsForItsReadIndex) {
  options_.replica.lease_reads = false;
  StartLeader();
  Read({.region = RegionId(5)});
  EXPECT_FALSE(served_);
  Settle();
  EXPECT_TRUE(served_);
}

TEST_F(LocalReaderTest, AFollowerWithTooManyReadsIsBusy) {
  options_.replica.max_waiting_reads = 1;
  Start({MakeRegion(5, "a", "d", /*version=*/2, /*stores=*/3)});
  for (int i = 0; i < 2; ++i) Read({.region = RegionId(5), .from_follower = true});
  EXPECT_TRUE(std::holds_alternative<ServerIsBusy>(error_.value()));
}

TEST_F(LocalReaderTest, AMismatchedHeaderIsRejected) {
  StartLeader();
  Read({.region = RegionId(6)});
  EXPECT_TRUE(std::holds_alternative<RegionNotFound>(error_.value()));
  Read({.region = RegionId(5), .epoch = RegionEpoch{.conf_version = 1, .version = 1}});
  EXPECT_TRUE(std::holds_alternative<EpochNotMatch>(error_.value()));
  Read({.region = RegionId(5), .peer = PeerId(52)});
  EXPECT_TRUE(std::holds_alternative<MismatchPeerId>(error_.value()));
}

}  // namespace
}  // namespace rutile::store
