#include "access/requirements.h"

#include <gmock/gmock.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <set>
#include <vector>

#include "proto/brpb.pb.h"
#include "proto/etcd.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/rutile/node.pb.h"
#include "proto/tikvpb.pb.h"

namespace rutile::access {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// Returns a user that may read the prefix "a" and write the prefix "ab".
User LimitedUser() {
  return {.grants = {{Right::kRead, KeyRange::WithPrefix("a")},
                     {Right::kWrite, KeyRange::WithPrefix("ab")}}};
}

template <class Request>
std::string Verdict(const std::string& call, const std::string& text) {
  Request request;
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
  const std::string method = call.starts_with('/') ? call : "/tikvpb.Tikv/" + call;
  return FindMissingRight(LimitedUser(), RequirementFor(method, &request), &request)
      .value_or("allowed");
}

TEST(Requirements, AWriteNeedsTheRightToEachOfItsKeys) {
  using Request = kvrpcpb::PrewriteRequest;
  const std::string own = R"(primary_lock: "ab1" mutations {key: "ab1"} )";
  EXPECT_EQ("allowed", Verdict<Request>("KvPrewrite", own));
  EXPECT_EQ(R"(the right 'write' to key "ac\001")",
            Verdict<Request>("Prewrite", own + R"(mutations {key: "ac\1"})"));
  EXPECT_EQ(R"(the right 'write' to key "")", Verdict<kvrpcpb::RawPutRequest>("RawPut", ""));
  EXPECT_EQ("allowed", Verdict<kvrpcpb::CommitRequest>("KvCommit", R"(keys: "ab")"));
}

TEST(Requirements, AScanStaysWithinAGrantAtBothEnds) {
  const auto scan = [](const std::string& text) {
    return Verdict<kvrpcpb::RawScanRequest>("RawScan", text);
  };
  EXPECT_EQ("allowed", scan(R"(start_key: "a" end_key: "b")"));
  EXPECT_EQ("allowed", scan(R"(start_key: "b" end_key: "a" reverse: true)"));
  EXPECT_EQ(R"(the right 'read' to the keys from "a" on)", scan(R"(start_key: "a")"));
  EXPECT_NE("allowed", scan(R"(start_key: "az" end_key: "0" reverse: true)"));
  EXPECT_NE("allowed", scan(R"(end_key: "a" reverse: true)"));
  EXPECT_NE("allowed",
            Verdict<kvrpcpb::RawBatchScanRequest>(
                "RawBatchScan", R"(ranges {start_key: "az" end_key: "0"} reverse: true)"));
}

TEST(Requirements, ARequestWithoutKeysNeedsSomeGrant) {
  const User no_grants, reader{.grants = {{Right::kRead, KeyRange::WithPrefix("a")}}};
  const auto verdict = [](const User& user, const std::string& call, const Message& request) {
    return FindMissingRight(user, RequirementFor("/tikvpb.Tikv/" + call, &request), &request)
        .value_or("allowed");
  };
  const std::string no_read = "the right 'read' to any key";
  const std::string no_write = "the right 'write' to any key";
  EXPECT_EQ(no_read, verdict(no_grants, "KvBatchGet", kvrpcpb::BatchGetRequest()));
  EXPECT_EQ(no_read, verdict(no_grants, "CheckTxnStatus", kvrpcpb::CheckTxnStatusRequest()));
  EXPECT_EQ(no_read, verdict(no_grants, "KvResolveLock", kvrpcpb::ResolveLockRequest()));
  EXPECT_EQ("allowed", verdict(reader, "KvResolveLock", kvrpcpb::ResolveLockRequest()));
  EXPECT_EQ(no_read, verdict(no_grants, "GetStoreSafeTS", kvrpcpb::StoreSafeTSRequest()));
  EXPECT_EQ("allowed", verdict(reader, "GetStoreSafeTS", kvrpcpb::StoreSafeTSRequest()));
  EXPECT_EQ(no_write, verdict(reader, "KvCommit", kvrpcpb::CommitRequest()));
  const kvrpcpb::BroadcastTxnStatusRequest broadcast;
  EXPECT_EQ(no_write, verdict(reader, "BroadcastTxnStatus", broadcast));
  EXPECT_EQ("allowed", verdict(LimitedUser(), "BroadcastTxnStatus", broadcast));
  EXPECT_EQ("the right 'admin' to any key",
            verdict(LimitedUser(), "SplitRegion", kvrpcpb::SplitRegionRequest()));
}

TEST(Requirements, AnUnknownMethodRequiresAdmin) {
  EXPECT_EQ("the right 'admin' to all keys", Verdict<kvrpcpb::GetRequest>("Novel", R"(key: "ab")"));
  EXPECT_TRUE(RequirementFor("/rutile.Node/SetNode", nullptr).always_audited);
}

TEST(Requirements, DiagnosticsRequireAdminAndStatisticsAreForNodes) {
  const User writer{.grants = {{Right::kWrite, KeyRange()}}};
  for (const std::string call : {"server_info", "search_log"}) {
    const Requirement requirement = RequirementFor("/diagnosticspb.Diagnostics/" + call, nullptr);
    EXPECT_EQ("the right 'admin' to all keys", FindMissingRight(writer, requirement, nullptr));
  }
  for (const std::string call : {"GetRegions", "GetHotRegions"}) {
    EXPECT_EQ(Requirement::Kind::kNode, RequirementFor("/rutile.Statistics/" + call, nullptr).kind);
  }
}

TEST(Requirements, ComparingReplicasRequiresAdminBecauseItShowsValuesAndRebuilds) {
  const User writer{.grants = {{Right::kWrite, KeyRange()}}};
  const auto missing = [&](const std::string& call) {
    return FindMissingRight(writer, RequirementFor("/rutile.Consistency/" + call, nullptr),
                            nullptr);
  };
  EXPECT_EQ("the right 'admin' to all keys", missing("CheckRegion"));
  EXPECT_EQ(std::nullopt, missing("ListDiverged"));
}

TEST(Requirements, AnyUserMayOpenAChangeFeedButARangeNeedsTheRightToRead) {
  const User reader{.grants = {{Right::kRead, KeyRange::WithPrefix("a")}}};
  for (const std::string call : {"EventFeed", "EventFeedV2"}) {
    const std::string method = "/cdcpb.ChangeData/" + call;
    EXPECT_EQ(Requirement::Kind::kUser, RequirementFor(method, nullptr).kind);
    kvrpcpb::KeyRange range;
    range.set_start_key("a");
    range.set_end_key("b");
    EXPECT_EQ(std::nullopt, FindMissingRight(reader, RequirementFor(method, &range), &range));
    range.set_end_key("c");
    EXPECT_NE(std::nullopt, FindMissingRight(reader, RequirementFor(method, &range), &range));
  }
}

TEST(Requirements, AMemberQueryIsForNodesAndIsNotAudited) {
  JoinRequest request;
  EXPECT_TRUE(RequirementFor("/rutile.Node/Join", &request).always_audited);
  request.set_is_query(true);
  const Requirement requirement = RequirementFor("/rutile.Node/Join", &request);
  EXPECT_EQ(Requirement::Kind::kNode, requirement.kind);
  EXPECT_FALSE(requirement.always_audited);
}

TEST(Requirements, DuplicateDetectionNeedsTheRightToReadAllKeys) {
  const Requirement requirement =
      RequirementFor("/import_sstpb.ImportSST/DuplicateDetect", nullptr);
  EXPECT_EQ("the right 'read' to all keys", FindMissingRight(LimitedUser(), requirement, nullptr));
  EXPECT_EQ(std::nullopt,
            FindMissingRight(User{.grants = {{Right::kRead, KeyRange()}}}, requirement, nullptr));
}

TEST(Requirements, BackupAndRestoreRequireAdmin) {
  const User writer{.grants = {{Right::kWrite, KeyRange()}}};
  const auto verdict = [&](const std::string& method, const Message* request) {
    return FindMissingRight(writer, RequirementFor(method, request), request).value_or("allowed");
  };
  const std::string no_admin = "the right 'admin' to all keys";
  const ::backup::BackupRequest request;
  EXPECT_EQ("allowed", verdict("/backup.Backup/backup", nullptr));
  EXPECT_EQ(no_admin, verdict("/backup.Backup/backup", &request));
  EXPECT_EQ(no_admin, verdict("/import_sstpb.ImportSST/Download", nullptr));
  EXPECT_EQ(no_admin, verdict("/import_sstpb.ImportSST/SetDownloadSpeedLimit", nullptr));
  EXPECT_EQ("allowed", verdict("/import_sstpb.ImportSST/RawWrite", nullptr));
}

TEST(Requirements, AnyUserMayReadOnlyTheSafePointKeyFromEtcd) {
  const std::string key = R"(key: "/tidb/store/gcworker/saved_safe_point")";
  const auto range = [](const std::string& text) {
    return Verdict<etcdserverpb::RangeRequest>("/etcdserverpb.KV/Range", text);
  };
  EXPECT_EQ("allowed", range(key));
  EXPECT_NE("allowed", range(key + R"( range_end: "z")"));
}

// Fills every bytes field of `message` with a permitted key, except `foreign`, which gets a
// forbidden one. Appends the fields to `all`.
void Fill(Message* message, const FieldDescriptor* foreign,
          std::vector<const FieldDescriptor*>* all) {
  const google::protobuf::Reflection& values = *message->GetReflection();
  for (int i = 0; i < message->GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor* field = message->GetDescriptor()->field(i);
    if (field->name() == "context" || field->name() == "error") continue;
    if (field->type() == FieldDescriptor::TYPE_MESSAGE) {
      Fill(field->is_repeated() ? values.AddMessage(message, field)
                                : values.MutableMessage(message, field),
           foreign, all);
    } else if (field->type() == FieldDescriptor::TYPE_BYTES) {
      all->push_back(field);
      const std::string other = field->name() == "start_key" ? "0" : "z";
      const std::string key = field == foreign ? other : "ab";
      field->is_repeated() ? values.AddString(message, field, key)
                           : values.SetString(message, field, key);
    }
  }
}

TEST(Requirements, NoBytesFieldEscapesTheCheck) {
  const std::set<std::string> not_keys = {"value", "previous_value", "data"};
  const User user{.grants = {{Right::kAdmin, KeyRange::WithPrefix("ab")}}};
  const auto& service = *tikvpb::BatchCommandsRequest::descriptor()->file()->service(0);
  int checked = 0;
  for (int i = 0; i < service.method_count(); ++i) {
    const Requirement requirement =
        RequirementFor("/tikvpb.Tikv/" + std::string(service.method(i)->name()), nullptr);
    if (requirement.kind != Requirement::Kind::kKeys) continue;
    const Message& prototype = *google::protobuf::MessageFactory::generated_factory()->GetPrototype(
        service.method(i)->input_type());
    std::vector<const FieldDescriptor*> fields, unused;
    std::unique_ptr<Message> request(prototype.New());
    Fill(request.get(), nullptr, &fields);
    EXPECT_EQ(std::nullopt, FindMissingRight(user, requirement, request.get()))
        << prototype.GetTypeName();
    for (const FieldDescriptor* field : fields) {
      if (not_keys.contains(std::string(field->name()))) continue;
      request->Clear();
      Fill(request.get(), field, &unused);
      EXPECT_NE(std::nullopt, FindMissingRight(user, requirement, request.get()))
          << field->full_name();
      ++checked;
    }
  }
  EXPECT_GT(checked, 40);
}

}  // namespace
}  // namespace rutile::access
