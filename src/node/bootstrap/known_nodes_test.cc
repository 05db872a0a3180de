#include "node/bootstrap/known_nodes.h"

#include <gtest/gtest.h>

#include <string>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"

namespace rutile::node {
namespace {

class KnownNodesTest : public ::testing::Test {
 protected:
  testing::TemporaryDirectory directory_;
  posix::PosixFileSystem files_{directory_.path()};
};

TEST_F(KnownNodesTest, SaveAndLoadRoundTrip) {
  EXPECT_EQ(LoadKnownNodes(files_).status().code(), Code::kNotFound);
  const KnownNodes known{
      .nodes = {{StoreId(1), "n1", "10.0.0.1:20160"}, {StoreId(1004), "n4", "[fd00::4]:20160"}},
      .is_removed = true};
  ASSERT_TRUE(SaveKnownNodes(files_, known).ok());
  EXPECT_EQ(LoadKnownNodes(files_).value(), known);
}

TEST_F(KnownNodesTest, ATruncatedFileIsRejected) {
  ASSERT_TRUE(SaveKnownNodes(files_, {.nodes = {{StoreId(1), "n1", "a:1"}}}).ok());
  const std::string whole = files_.ReadAll("NODES").value();
  for (std::size_t size = 0; size < whole.size(); ++size) {
    ASSERT_TRUE(WriteFileAtomically(files_, ".", "NODES", whole.substr(0, size)).ok());
    EXPECT_EQ(LoadKnownNodes(files_).status().code(), Code::kCorruption) << size;
  }
}

}  // namespace
}  // namespace rutile::node
