#include "node/bootstrap/cluster_spec.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "codec/crc64.h"
#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"
#include "node/bootstrap/identity.h"

namespace rutile::node {
namespace {

using ::testing::HasSubstr;

std::string ParseError(std::string_view list) {
  const Result<ClusterSpec> spec = ClusterSpec::Parse(list, "t");
  return spec.ok() ? "none" : std::string(spec.status().message());
}

TEST(ClusterSpec, WhitespaceBetweenMembersIsIgnored) {
  const ClusterSpec spec = ClusterSpec::Parse("n1=a:1,n2=b:1", "t").value();
  for (const char* list : {"n1=a:1, n2=b:1", " n1=a:1,\n  n2=b:1\n", "n2=b:1 ,n1=a:1"}) {
    EXPECT_EQ(ClusterSpec::Parse(list, "t").value().id, spec.id) << list;
  }
}

TEST(ClusterSpec, InvalidAndDuplicateEntriesAreRejected) {
  for (const auto& [list, why] : {
           std::pair("n1=fd00::11:20160", "brackets"),
           std::pair("n1=http://h:1", "URL"),
           std::pair("n\t1=h:1", "control character"),
           std::pair("n1=h:0", "port 0"),
           std::pair("n1=h:1,n1=h:2", "this name is listed twice"),
           std::pair("n1=h:1,n2=H:1", "this address is listed twice"),
           std::pair("n1=h:1,n2=h.:01", "this address is listed twice"),
       }) {
    EXPECT_THAT(ParseError(list), HasSubstr(why)) << list;
  }
  EXPECT_EQ(ParseError("n1=[fd00::11]:20160,n2=[fd00::12]:20160"), "none");
}

// Earlier releases derived the cluster id from IPv6 addresses without brackets.
TEST(ClusterSpec, ADirectoryWithALegacyIpv6ClusterIdOpens) {
  testing::TemporaryDirectory directory;
  posix::PosixFileSystem files(directory.path());
  const Identity identity{.cluster = ClusterId(codec::Crc64("t\nn1=fd00::1:9\nn2=fd00::2:9")),
                          .store = StoreId(1),
                          .name = "n1"};
  ASSERT_TRUE(SaveIdentity(files, identity).ok());
  const auto spec = ClusterSpec::Parse("n1=[fd00::1]:9,n2=[fd00::2]:9", "t").value();
  EXPECT_EQ(EstablishIdentity(files, spec, "n1").value(), identity);
  EXPECT_FALSE(
      EstablishIdentity(files, ClusterSpec::Parse("n1=[fd00::1]:8,n2=b:1", "t").value(), "n1")
          .ok());
}

}  // namespace
}  // namespace rutile::node
