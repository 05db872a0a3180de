#include "node/bootstrap/identity.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"
#include "placement/cluster/cluster_version.h"

namespace rutile::node {
namespace {

using codec::ApiVersion;
using ::testing::AllOf;
using ::testing::HasSubstr;

constexpr const char* kList = "n1=a:1,n2=b:1,n3=c:1";

ClusterSpec SpecOf(ApiVersion api) {
  return ClusterSpec::Parse(kList, "t", /*replicas=*/0, api).value();
}

class IdentityTest : public ::testing::Test {
 protected:
  // Returns the format number in the file IDENTITY.
  std::uint32_t Format() {
    const std::string bytes = files_.ReadAll("IDENTITY").value();
    return static_cast<unsigned char>(bytes.at(std::string("rutile-data\n").size() + 4));
  }

  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem files_{directory_.path()};
};

TEST_F(IdentityTest, SaveAndLoadRoundTrip) {
  for (const ApiVersion api : {ApiVersion::kV1, ApiVersion::kV2}) {
    for (const std::size_t streams : {std::size_t{1}, std::size_t{3}}) {
      const Identity identity{.cluster = ClusterId(7),
                              .store = StoreId(2),
                              .name = "n2",
                              .log_streams = streams,
                              .api = api};
      ASSERT_TRUE(SaveIdentity(files_, identity).ok());
      EXPECT_EQ(LoadIdentity(files_).value(), identity);
    }
  }
}

TEST_F(IdentityTest, ADirectoryHasTheOldestFormatThatSuffices) {
  ASSERT_TRUE(SaveIdentity(files_, {.name = "n1"}).ok());
  EXPECT_EQ(Format(), 1u);
  ASSERT_TRUE(SaveIdentity(files_, {.name = "n1", .log_streams = 2}).ok());
  EXPECT_EQ(Format(), 2u);
  ASSERT_TRUE(SaveIdentity(files_, {.name = "n1", .log_streams = 1, .api = ApiVersion::kV2}).ok());
  EXPECT_EQ(Format(), 3u);
}

TEST_F(IdentityTest, TheClusterVersionIsRecordedFromTheGuardOnAndNeverLowered) {
  using placement::cluster_version::kVersionGuard;
  Identity identity = EstablishIdentity(files_, SpecOf(ApiVersion::kV1), "n1").value();
  ASSERT_TRUE(RecordClusterVersion(files_, kVersionGuard - 1, &identity).ok());
  EXPECT_EQ(Format(), 1u);
  ASSERT_TRUE(RecordClusterVersion(files_, kVersionGuard, &identity).ok());
  ASSERT_TRUE(RecordClusterVersion(files_, 1, &identity).ok());
  EXPECT_EQ(Format(), 4u);
  EXPECT_EQ(LoadIdentity(files_).value().cluster_version, kVersionGuard);
}

TEST_F(IdentityTest, AnUnknownClusterVersionIsRefused) {
  constexpr std::uint64_t kUnknown = placement::cluster_version::kNewest + 1;
  Identity identity{.name = "n1"};
  EXPECT_FALSE(RecordClusterVersion(files_, kUnknown, &identity).ok());
  EXPECT_TRUE(CheckIsSupported(files_).ok());
  ASSERT_TRUE(SaveIdentity(files_, {.name = "n1", .cluster_version = kUnknown}).ok());
  EXPECT_THAT(CheckIsSupported(files_).ToString(), HasSubstr("run a newer binary"));
}

TEST_F(IdentityTest, ADirectoryKeepsItsApiVersion) {
  ASSERT_TRUE(EstablishIdentity(files_, SpecOf(ApiVersion::kV2), "n1").ok());
  EXPECT_EQ(EstablishIdentity(files_, SpecOf(ApiVersion::kV2), "n1").value().api, ApiVersion::kV2);
  const Status refused = EstablishIdentity(files_, SpecOf(ApiVersion::kV1), "n1").status();
  EXPECT_EQ(refused.code(), Code::kFailedPrecondition);
  EXPECT_THAT(std::string(refused.message()), HasSubstr("start it with --api-version v2"));
}

TEST_F(IdentityTest, ASingleNodeKeepsItsApiVersion) {
  const auto spec = [](const char* token, ApiVersion api) {
    return ClusterSpec::Single("n1", "a:1", token, api);
  };
  ASSERT_TRUE(EstablishIdentity(files_, spec("1", ApiVersion::kV1), "n1").ok());
  EXPECT_TRUE(EstablishIdentity(files_, spec("2", ApiVersion::kV1), "n1").ok());
  EXPECT_FALSE(EstablishIdentity(files_, spec("3", ApiVersion::kV2), "n1").ok());
}

TEST_F(IdentityTest, ADirectoryWithoutDataIsNew) {
  // Separate volumes and a crash during the very first start leave these behind.
  for (const char* path : {"kv/lost+found", "wal.1/lost+found", "snapshot"}) {
    ASSERT_TRUE(files_.CreateDirectories(path).ok());
  }
  ASSERT_TRUE(files_.Create("LOCK").ok());
  ASSERT_TRUE(files_.Create("IDENTITY.new").ok());
  EXPECT_FALSE(RestoreIdentity(files_, SpecOf(ApiVersion::kV1), "n1").ok());
  EXPECT_TRUE(EstablishIdentity(files_, SpecOf(ApiVersion::kV1), "n1").ok());
}

TEST_F(IdentityTest, DataWithoutAnIdentityIsRejectedUntilItIsRestored) {
  const ClusterSpec spec = SpecOf(ApiVersion::kV1);
  for (const std::string directory : {"kv", "snapshot", "wal", "wal.2"}) {
    ASSERT_TRUE(files_.CreateDirectories(directory).ok());
    ASSERT_TRUE(files_.Create(directory + "/file").ok());
    const Status refused = EstablishIdentity(files_, spec, "n2").status();
    EXPECT_EQ(refused.code(), Code::kFailedPrecondition);
    EXPECT_THAT(std::string(refused.message()),
                AllOf(HasSubstr(directory + "/file"), HasSubstr("--restore-identity")));
    ASSERT_FALSE(files_.Exists("IDENTITY"));

    const Identity restored = RestoreIdentity(files_, spec, "n2").value();
    EXPECT_EQ(restored.log_streams, directory == "wal.2" ? 3u : 1u);
    EXPECT_EQ(EstablishIdentity(files_, spec, "n2").value(), restored);
    // An intact identity is not overwritten.
    EXPECT_EQ(RestoreIdentity(files_, spec, "n1").status().code(), Code::kFailedPrecondition);
    EXPECT_EQ(LoadIdentity(files_).value(), restored);
    ASSERT_TRUE(files_.Remove("IDENTITY").ok());
  }
}

TEST_F(IdentityTest, TheWalOfAnotherNodeIsRejected) {
  const ClusterSpec spec = SpecOf(ApiVersion::kV1);
  const Identity second = EstablishIdentity(files_, spec, "n2").value();
  for (const store::Region& region : spec.InitialRegions()) {
    EXPECT_TRUE(CheckOwner(second, spec, region.peers[1].id).ok());
    EXPECT_THAT(std::string(CheckOwner(second, spec, region.peers[2].id).message()),
                HasSubstr("the log of node n3, and an IDENTITY of node n2"));
  }
  // A peer that was created later can be on any node.
  EXPECT_TRUE(CheckOwner(second, spec, PeerId(5000)).ok());
}

TEST_F(IdentityTest, ACorruptIdentityCanBeRestored) {
  ASSERT_TRUE(files_.CreateDirectories("wal").ok());
  ASSERT_TRUE(files_.Create("wal/file").ok());
  ASSERT_TRUE(files_.Create("IDENTITY").ok());
  EXPECT_EQ(EstablishIdentity(files_, SpecOf(ApiVersion::kV1), "n1").status().code(),
            Code::kCorruption);
  EXPECT_EQ(RestoreIdentity(files_, SpecOf(ApiVersion::kV1), "n1").value().name, "n1");
}

// Nodes that were started with different API versions must not form one cluster.
TEST(ClusterSpec, TheApiVersionIsPartOfTheClustersId) {
  EXPECT_NE(SpecOf(ApiVersion::kV1).id, SpecOf(ApiVersion::kV2).id);
  EXPECT_EQ(SpecOf(ApiVersion::kV1).id, ClusterSpec::Parse(kList, "t").value().id);
}

}  // namespace
}  // namespace rutile::node
