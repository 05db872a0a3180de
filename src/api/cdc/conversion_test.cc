#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "api/cdc/event_encoder.h"
#include "api/cdc/registration_table.h"
#include "api/cdc/request_conversion.h"
#include "codec/memcomparable.h"

namespace rutile::rpc::cdc {
namespace {

using codec::ApiVersion;
using codec::EncodeMemcomparable;
using Request = cdcpb::ChangeDataRequest;

constexpr feed::RegistrationId kFirst = {.request = 7, .region = RegionId(2)};
constexpr feed::RegistrationId kSecond = {.request = 8, .region = RegionId(3)};
constexpr Dialect kBatched = {.batches_resolved_ts = true};

Dialect DialectOfVersion(const std::string& version, CallKind call = {}) {
  Request request;
  request.mutable_header()->set_ticdc_version(version);
  return DialectOf(call, request);
}

Request RequestFor(const KeyRange& range, Request::KvAPI kv_api = Request::TiDB) {
  Request request;
  request.set_start_key(range.lower);
  request.set_end_key(range.upper);
  request.set_kv_api(kv_api);
  return request;
}

KeyRange Encoded(const std::string& lower, const std::string& upper) {
  return {.lower = EncodeMemcomparable(lower), .upper = EncodeMemcomparable(upper)};
}

ConvertedRequest Converted(const Request& request, const KeyRange& region = {},
                           ApiVersion api = ApiVersion::kV1) {
  return ConvertRequest(request, region, api).value();
}

TEST(FeedRequests, TheOnlyFeatureIsMultiplexing) {
  EXPECT_FALSE(ParseFeatures("").value().is_multiplexed);
  EXPECT_TRUE(ParseFeatures(" stream-multiplexing ,stream-multiplexing").value().is_multiplexed);
  EXPECT_EQ(ParseFeatures("stream-multiplexing,x").status().code(), Code::kUnimplemented);
}

TEST(FeedRequests, TheVersionDecidesTheDialect) {
  for (const char* old : {"", "4.0.7", "4.0.8-rc.1", "v8.5.0", "8.5", "8.5.0x", "-8.5.0"}) {
    EXPECT_FALSE(DialectOfVersion(old).batches_resolved_ts) << old;
    EXPECT_FALSE(DialectOfVersion(old).checks_cluster_id) << old;
  }
  for (const char* middle : {"4.0.8", "4.0.10", "5.0.0", "5.3.0-alpha"}) {
    EXPECT_TRUE(DialectOfVersion(middle).batches_resolved_ts) << middle;
    EXPECT_FALSE(DialectOfVersion(middle).checks_cluster_id) << middle;
  }
  for (const char* recent : {"5.3.0", "5.3.0+build", "9.0.0-beta.1", "10.0.0"}) {
    EXPECT_TRUE(DialectOfVersion(recent).checks_cluster_id) << recent;
  }
  EXPECT_TRUE(DialectOfVersion("5.0.0").ends_after_error);
  EXPECT_FALSE(DialectOfVersion("5.0.0", {.is_v2 = true}).ends_after_error);
  EXPECT_FALSE(DialectOfVersion("5.0.1").ends_after_error);
}

TEST(FeedRequests, ARangeIsClippedToTheRegion) {
  const ConvertedRequest converted = Converted(RequestFor(Encoded("a", "k")), Encoded("c", "p"));
  EXPECT_EQ(converted.keys, (KeyRange{"c", "k"}));
  EXPECT_EQ(converted.request.range, Encoded("c", "k"));
  EXPECT_EQ(Converted(RequestFor({})).request.range, KeyRange());
  for (const KeyRange& outside : {Encoded("x", "z"), Encoded("k", "d"), Encoded("", "")}) {
    EXPECT_TRUE(Converted(RequestFor(outside), Encoded("c", "p")).request.range.empty());
  }
  EXPECT_TRUE(Converted(RequestFor(Encoded("", ""))).keys.empty());
}

TEST(FeedRequests, ARangeThatDoesNotDecodeMeansTheWholeRegion) {
  for (const KeyRange& range : {KeyRange{"d", "e"}, KeyRange{EncodeMemcomparable("d"), "e"},
                                KeyRange{EncodeMemcomparable("d") + "_r", ""}}) {
    EXPECT_EQ(Converted(RequestFor(range), Encoded("c", "p")).keys, (KeyRange{"c", "p"}));
  }
}

TEST(FeedRequests, ABoundBetweenTheVersionsOfAKeyExcludesThatKey) {
  Request request = RequestFor({EncodeMemcomparable("d") + '\1', EncodeMemcomparable("e")});
  request.mutable_extension();
  EXPECT_EQ(Converted(request).request.range, Encoded(std::string("d\0", 2), "e"));
}

TEST(FeedRequests, RawKeysAreEncodedOnlyInApiV2) {
  const ConvertedRequest v1 = Converted(RequestFor({"d", "e"}, Request::RawKV));
  EXPECT_EQ(v1.request.mode, feed::Mode::kRawHistory);
  EXPECT_EQ(v1.request.range, (KeyRange{"d", "e"}));
  EXPECT_EQ(v1.keys, v1.request.range);
  EXPECT_EQ(Converted(RequestFor(Encoded("rd", "re"), Request::RawKV), {}, ApiVersion::kV2).keys,
            (KeyRange{"rd", "re"}));
}

TEST(FeedRequests, ApiV2ConfinesARegistrationToItsKeyMode) {
  EXPECT_EQ(Converted(RequestFor({}), {}, ApiVersion::kV2).request.range, Encoded("x", "y"));
  EXPECT_EQ(Converted(RequestFor({}, Request::RawKV), {}, ApiVersion::kV2).request.range,
            Encoded("r", "s"));
  EXPECT_TRUE(Converted(RequestFor(Encoded("ra", "rb")), {}, ApiVersion::kV2).keys.empty());
}

TEST(FeedRequests, SourcesAreExcludedAsInTikvUnlessAllChangesAreWanted) {
  Request request;
  EXPECT_EQ(Converted(request).request.excluded_sources, 0x1FF00u);
  EXPECT_FALSE(Converted(request).request.wants_bulk_changes);
  request.set_filter_loop(true);
  EXPECT_EQ(Converted(request).request.excluded_sources, 0x1FFFFu);
  request.mutable_extension()->set_all_changes(true);
  EXPECT_EQ(Converted(request).request.excluded_sources, 0xFFu);
  EXPECT_TRUE(Converted(request).request.wants_bulk_changes);
}

TEST(FeedRequests, TheInitialStateStartsWithinTheRange) {
  Request request = RequestFor({"d", "k"}, Request::RawKV);
  request.mutable_extension()->set_initial(true);
  request.mutable_extension()->set_live(true);
  EXPECT_EQ(Converted(request).request.mode, feed::Mode::kRawLive);
  EXPECT_EQ(Converted(request).request.initial_from, "d");
  request.mutable_extension()->set_initial_from("f");
  EXPECT_EQ(Converted(request).request.initial_from, "f");
}

TEST(FeedRequests, UnsupportedRequestsAreRejected) {
  Request live;
  live.mutable_extension()->set_live(true);
  for (const Request& request : {live, RequestFor({}, Request::TxnKV),
                                 RequestFor({std::string(kMaxBoundBytes + 1, 'k'), ""})}) {
    EXPECT_EQ(ConvertRequest(request, {}, ApiVersion::kV1).status().code(), Code::kInvalidArgument);
  }
}

TEST(FeedEvents, RowsAreCommittedPutsAndDeletions) {
  EventEncoder encoder(kBatched);
  encoder.AddRows(kFirst,
                  {{.key = "a",
                    .value = "new",
                    .start_ts = mvcc::Timestamp(4),
                    .commit_ts = mvcc::Timestamp(5),
                    .expires_at = 6,
                    .source = 1},
                   {.key = "b", .old_value = ""}},
                  /*is_extended=*/true);
  encoder.AddInitialized(kFirst);
  const auto messages = encoder.Take();
  ASSERT_EQ(messages.size(), 1u);
  EXPECT_EQ(messages[0].ShortDebugString(),
            "events { region_id: 2 entries { entries { start_ts: 4 commit_ts: 5 type: COMMITTED "
            "op_type: PUT key: \"a\" value: \"new\" expire_ts_unix_secs: 6 txn_source: 1 } "
            "entries { type: COMMITTED op_type: DELETE key: \"b\" extension { has_old_value: true "
            "} } } request_id: 7 } "
            "events { region_id: 2 entries { entries { type: INITIALIZED } } request_id: 7 }");
  EXPECT_TRUE(encoder.Take().empty());
}

TEST(FeedEvents, OnlyASingleRowMakesAMessageLargerThanTheLimit) {
  const std::string large(std::size_t{6} << 20, 'v');
  std::vector<feed::Row> rows(5000, {.key = "k", .value = std::string(1000, 'v')});
  rows[2500] = {.key = "large", .value = large, .old_value = large};
  EventEncoder encoder(kBatched);
  encoder.AddRows(kFirst, rows, /*is_extended=*/false);
  for (std::uint64_t i = 0; i < 300'000; ++i) {
    encoder.AddResolved({.region = RegionId(~i)}, mvcc::Timestamp(9));
  }
  int row_count = 0;
  int region_count = 0;
  for (const cdcpb::ChangeDataEvent& message : encoder.Take()) {
    const int before = row_count;
    for (const cdcpb::Event& event : message.events()) row_count += event.entries().entries_size();
    region_count += message.resolved_ts().regions_size();
    const bool is_the_large_row = before == 2500 && row_count == 2501;
    EXPECT_EQ(message.ByteSizeLong() > EventEncoder::kMaxMessageBytes, is_the_large_row);
  }
  EXPECT_EQ(row_count, 5000);
  EXPECT_EQ(region_count, 300'000);
}

std::string ResolveBothAndEndOne(Dialect dialect) {
  EventEncoder encoder(dialect);
  encoder.AddResolved(kFirst, mvcc::Timestamp());
  encoder.AddResolved(kFirst, mvcc::Timestamp(9));
  encoder.AddResolved(kSecond, mvcc::Timestamp(9));
  encoder.AddError(kFirst, ToFeedError(feed::Congested(), kFirst.region));
  std::string text;
  for (const auto& message : encoder.Take()) text += "[" + message.ShortDebugString() + "]";
  return text;
}

TEST(FeedEvents, ResolvedTimestampsHaveThreeFormsAndKeepTheirPlace) {
  const std::string error =
      "events { region_id: 2 error { congested { region_id: 2 } } request_id: 7 }]";
  EXPECT_EQ(ResolveBothAndEndOne(kBatched),
            "[resolved_ts { regions: 2 regions: 3 ts: 9 }][" + error);
  EXPECT_EQ(ResolveBothAndEndOne({.batches_resolved_ts = true, .is_multiplexed = true}),
            "[resolved_ts { regions: 2 ts: 9 request_id: 7 }]"
            "[resolved_ts { regions: 3 ts: 9 request_id: 8 }][" +
                error);
  EXPECT_EQ(ResolveBothAndEndOne({}),
            "[events { region_id: 2 resolved_ts: 9 request_id: 7 } "
            "events { region_id: 3 resolved_ts: 9 request_id: 8 } " +
                error);
}

TEST(FeedEvents, EachEndHasItsError) {
  const RegionId region(2);
  const auto of = [region](const store::RegionError& error) { return ToFeedError(error, region); };
  const store::Peer leader{.id = PeerId(4), .store = StoreId(5)};
  EXPECT_EQ(of(store::NotLeader{region, leader}).not_leader().leader().store_id(), 5u);
  EXPECT_EQ(of(store::RegionNotFound{region}).region_not_found().region_id(), 2u);
  EXPECT_TRUE(of(store::EpochNotMatch{}).has_epoch_not_match());
  EXPECT_EQ(of(store::ServerIsBusy{"why", Seconds(1)}).server_is_busy().backoff_ms(), 1000u);
  EXPECT_TRUE(of(store::Merging{region}).has_server_is_busy());
  EXPECT_EQ(ToFeedError(feed::Duplicate(), region).duplicate_request().region_id(), 2u);
  const feed::Refused refused{.message = "too old", .earliest = mvcc::Timestamp(9)};
  EXPECT_EQ(ToFeedError(refused, region).ShortDebugString(),
            "compatibility { required_version: \"none: too old\" } "
            "extension { reason: BELOW_SAFE_POINT message: \"too old\" earliest_ts: 9 }");
}

TEST(FeedRegistrations, ALateEventDoesNotReachTheSuccessor) {
  RegistrationTable table;
  const feed::RegistrationId old = table.Add({.client_id = kFirst});
  table.Abandon(old);
  const feed::RegistrationId successor = table.Add({.client_id = kFirst});
  EXPECT_EQ(table.Find(old), nullptr);
  EXPECT_EQ(table.Find(successor)->client_id, kFirst);
}

TEST(FeedRegistrations, RegionZeroSelectsAllOfARequest) {
  RegistrationTable table;
  const feed::RegistrationId first = table.Add({.client_id = kFirst});
  const feed::RegistrationId second = table.Add({.client_id = {7, kSecond.region}});
  const feed::RegistrationId other = table.Add({.client_id = kSecond});
  EXPECT_EQ(first.request, second.request);
  EXPECT_NE(second, other);
  EXPECT_EQ(table.Select({.request = 7}), (std::vector{first, second}));
  EXPECT_EQ(table.Select(kFirst), std::vector{first});
  EXPECT_TRUE(table.Select({8, kFirst.region}).empty());
}

}  // namespace
}  // namespace rutile::rpc::cdc
