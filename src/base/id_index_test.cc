#include "base/id_index.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "base/ids.h"
#include "base/random.h"

namespace rutile {
namespace {

TEST(IdIndex, FindsExactlyTheIdsThatWereInsertedAndNotErased) {
  struct Item {
    RegionId id = {};
    bool is_present = false;
  };
  SeededRandom random(1);
  std::vector<Item> items(1);  // Zero is an id like any other.
  while (items.size() < 70) items.push_back({.id = RegionId(random.Next())});
  IdIndex<RegionId, Item> index;
  for (int step = 0; step < 2000; ++step) {
    Item& changed = items[random.Next() % items.size()];
    index.Erase(changed.id);
    changed.is_present = !changed.is_present;
    if (changed.is_present) index.Insert(changed.id, changed);
    for (Item& item : items) {
      ASSERT_EQ(item.is_present ? &item : nullptr, index.Find(item.id)) << "step " << step;
    }
  }
}

}  // namespace
}  // namespace rutile
