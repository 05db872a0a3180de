#include "api/pd/route_lookup.h"

#include <gtest/gtest.h>

#include <set>
#include <utility>

#include "api/common/rounded_regions.h"
#include "base/random.h"
#include "codec/boundaries.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {
namespace {

class RouteLookupTest : public ::testing::Test {
 protected:
  static std::string Encoded(std::string_view key) { return codec::EncodeMemcomparable(key); }
  // Replaces all routes. The regions get the ids from 2 on, in key order.
  void SplitAt(const std::set<std::string>& boundaries) {
    ++version_;
    std::vector<placement::Route> routes(boundaries.size() + 1);
    auto boundary = boundaries.begin();
    for (std::size_t i = 0; i < routes.size(); ++i) {
      store::Region& region = routes[i].region;
      region.id = RegionId(i + 2);
      region.epoch = {.conf_version = 1, .version = version_};
      if (i > 0) region.start_key = *boundary++;
      if (boundary != boundaries.end()) region.end_key = *boundary;
    }
    directory_.UpdateRoutes(std::move(routes));
  }

  placement::RegionDirectory directory_;
  ConnectionFlags flags_ = 0;
  const RouteLookup lookup_{directory_, &flags_, "", /*has_transactional_keys=*/true};
  std::uint64_t version_ = 0;
};

TEST_F(RouteLookupTest, TheConnectionDecidesWhatAnEncodedKeyGets) {
  SplitAt({Encoded("meta"), "sessions/1"});
  const auto end_seen = [](const RouteLookup& lookup) {
    return lookup.Find(Encoded("meta")).value().region.end_key;
  };
  EXPECT_EQ(end_seen(lookup_), Encoded("sessions"));
  EXPECT_EQ(end_seen(RouteLookup(directory_, &flags_, codec::kExactBoundariesCaller, true)),
            "sessions/1");
  EXPECT_EQ(lookup_.Find("sessions/0").value().region.end_key, "sessions/1");
  EXPECT_EQ(end_seen(lookup_), "sessions/1");
  RecordTimestampRequest(&flags_);
  EXPECT_EQ(end_seen(lookup_), Encoded("sessions"));
}

TEST_F(RouteLookupTest, AClientOfAnEarlierReleaseGetsExactBoundariesWithoutACallerId) {
  SplitAt({"sessions/1", "sessions/2"});
  SetConnectionFlag(&flags_, kIsOwnClient);
  RecordTimestampRequest(&flags_);
  const RouteLookup lookup(directory_, &flags_, "", /*has_transactional_keys=*/true);
  EXPECT_EQ(lookup.Find(Encoded("meta")).value().region.end_key, "sessions/1");
  EXPECT_EQ(lookup.Scan("", "", 0).size(), 3U);
}

TEST_F(RouteLookupTest, WithoutTransactionalKeysOnlyTimestampsMakeAConnectionTransactional) {
  SplitAt({"sessions/1"});
  const RouteLookup lookup(directory_, &flags_, "", /*has_transactional_keys=*/false);
  EXPECT_EQ(lookup.Find(Encoded("meta")).value().region.end_key, "sessions/1");
  EXPECT_EQ(lookup.FindBefore(Encoded("sessions")).value().region.end_key, "sessions/1");
  RecordTimestampRequest(&flags_);
  EXPECT_EQ(lookup.Find(Encoded("meta")).value().region.end_key, Encoded("sessions"));
}

TEST_F(RouteLookupTest, AnEncodedKeyWithTheShapeOfARawBoundaryIsRaw) {
  const std::string boundary("k\0\0\0\0\0\0\1\xf4", 9);
  SplitAt({boundary});
  EXPECT_EQ(lookup_.Find(Encoded("k")).value().region.end_key, boundary);
  RecordTimestampRequest(&flags_);
  EXPECT_NE(lookup_.Find(Encoded("k")).value().region.end_key, boundary);
}

TEST_F(RouteLookupTest, TheEmptyKeyIsTransactionalOnAConnectionWithTimestamps) {
  SplitAt({"sessions/1"});
  RecordTimestampRequest(&flags_);
  EXPECT_EQ(lookup_.Find("").value().region.end_key, Encoded("sessions"));
  EXPECT_EQ(lookup_.Scan("", "", 0).at(1).region.start_key, Encoded("sessions"));
  flags_ = 0;
  EXPECT_EQ(lookup_.Find("").value().region.end_key, "sessions/1");
}

TEST_F(RouteLookupTest, OnlyARegionWithRoundedBoundariesHasAnAlias) {
  SplitAt({Encoded("meta"), "sessions/1"});
  EXPECT_EQ(lookup_.Find(Encoded("a")).value().region.id, RegionId(2));
  const store::Region alias = lookup_.Find(Encoded("n")).value().region;
  EXPECT_EQ(codec::ResolveRegionAlias(alias.id.value()), RegionId(3));
  EXPECT_EQ(lookup_.FindById(alias.id.value()).value().region, alias);
  EXPECT_EQ(lookup_.FindById(3).value().region.end_key, "sessions/1");
  RecordTimestampRequest(&flags_);
  EXPECT_EQ(lookup_.FindById(3).value().region, alias);

  kvrpcpb::Context context;
  context.mutable_region_epoch()->set_conf_ver(alias.epoch.conf_version);
  context.mutable_region_epoch()->set_version(alias.epoch.version);
  context.set_region_id(3);
  EXPECT_EQ(ToRawRangeHeader(context, {}).epoch, alias.epoch);
  context.set_region_id(alias.id.value());
  EXPECT_EQ(ToRawRangeHeader(context, {}).region, RegionId(3));
  EXPECT_NE(ToRawRangeHeader(context, {}).epoch, alias.epoch);
}

TEST_F(RouteLookupTest, ErrorsOfTransactionsHaveRoundedBoundaries) {
  SplitAt({"sessions/1", "sessions/2"});
  store::EpochNotMatch stale;
  for (const placement::Route& route : directory_.ScanRoutes("", "", 0))
    stale.current.push_back(route.region);
  errorpb::Error error;
  ToRoundedProto(stale, &error);
  ASSERT_EQ(error.epoch_not_match().current_regions_size(), 2);
  EXPECT_EQ(error.epoch_not_match().current_regions(0).end_key(), Encoded("sessions"));
  EXPECT_EQ(error.epoch_not_match().current_regions(1).start_key(), Encoded("sessions"));
  ToRoundedProto(store::KeyNotInRegionError(stale.current[0], "z"), &error);
  EXPECT_EQ(error.key_not_in_region().start_key(), "");
  EXPECT_EQ(error.key_not_in_region().end_key(), Encoded("sessions"));
}

TEST_F(RouteLookupTest, RoundedRegionsTileTheTransactionalKeysInEveryKindOfWalk) {
  RecordTimestampRequest(&flags_);
  SeededRandom random(88);
  const auto random_key = [&random] {
    std::string key(random.OneIn(2) ? 7 : 0, 'p');
    for (std::uint64_t n = random.Below(4) + 1; n > 0; --n) key += "\0a\xfe\xff"[random.Below(4)];
    return key;
  };
  for (int round = 0; round < 200; ++round) {
    SCOPED_TRACE(round);
    std::set<std::string> boundaries;
    for (int i = 0; i < 12; ++i)
      boundaries.insert(random.OneIn(4) ? Encoded(random_key()) : random_key());
    SplitAt(boundaries);
    const std::vector<placement::Route> all = lookup_.Scan(Encoded(""), "", 0);
    std::string next = Encoded("");
    for (std::size_t i = 0; i < all.size(); ++i) {
      const store::Region& region = all[i].region;
      ASSERT_FALSE(codec::IsRawBoundary(region.start_key) || codec::IsRawBoundary(region.end_key));
      ASSERT_EQ(std::max(region.start_key, Encoded("")), next);
      EXPECT_EQ(lookup_.Find(next), all[i]);
      EXPECT_EQ(lookup_.FindBefore(next), i == 0 ? std::nullopt : std::optional(all[i - 1]));
      EXPECT_EQ(lookup_.Scan(next, region.end_key, 0), std::vector{all[i]});
      EXPECT_EQ(lookup_.Scan(next, "", 3).size(), std::min<std::size_t>(3, all.size() - i));
      next = region.end_key;
    }
    EXPECT_EQ(next, "");
    const std::string key = Encoded(random_key());
    const store::Region found = lookup_.Find(key).value().region;
    EXPECT_TRUE(found.Contains(key));
    EXPECT_EQ(codec::ResolveRegionAlias(found.id.value()),
              directory_.FindRoute(key).value().region.id);
  }
}

}  // namespace
}  // namespace rutile::rpc
