#include "placement/keyspace/keyspace_bounds.h"

#include <gtest/gtest.h>

#include "codec/api_version.h"
#include "codec/memcomparable.h"

namespace rutile::placement {
namespace {

std::string KeyspaceStart(char mode, std::uint32_t id) {
  return codec::EncodeMemcomparable(codec::KeyspacePrefix(static_cast<codec::KeyMode>(mode), id));
}

TEST(KeyspaceBounds, TheDefaultKeyspaceHasFour) {
  const KeyspaceBounds none;
  EXPECT_TRUE(none.Between("", "", 10).empty());
  EXPECT_FALSE(none.Contains(KeyspaceStart('r', 0)));
  EXPECT_EQ(KeyspaceBounds(NewKeyspaces()).Between("", "", 10),
            (std::vector{KeyspaceStart('r', 0), KeyspaceStart('r', 1), KeyspaceStart('x', 0),
                         KeyspaceStart('x', 1)}));
}

TEST(KeyspaceBounds, TheyAreFoundAmongThousandsOfKeyspaces) {
  Keyspaces keyspaces = NewKeyspaces();
  for (std::uint32_t id = 1; id < 5000; ++id) keyspaces[id].id = id;
  const KeyspaceBounds bounds(keyspaces);
  EXPECT_TRUE(bounds.Contains(KeyspaceStart('x', 5000)));
  EXPECT_FALSE(bounds.Contains(KeyspaceStart('x', 5001)));
  EXPECT_FALSE(bounds.Contains(""));
  EXPECT_EQ(bounds.Between(KeyspaceStart('r', 4999), "", 2),
            (std::vector{KeyspaceStart('r', 5000), KeyspaceStart('x', 0)}));
  EXPECT_TRUE(bounds.Between(KeyspaceStart('r', 255), KeyspaceStart('r', 256), 10).empty());
}

}  // namespace
}  // namespace rutile::placement
