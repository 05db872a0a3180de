#include "placement/etcd/persistent_set.h"

#include <gtest/gtest.h>

#include <iterator>
#include <memory>
#include <set>
#include <vector>

#include "base/random.h"

namespace rutile::placement {
namespace {

struct IdentityOrder {
  static int Key(int element) { return element; }
};
using Numbers = PersistentSet<int, IdentityOrder>;

std::vector<int> From(const Numbers& numbers, int first) {
  std::vector<int> found;
  numbers.VisitFrom(first, [&](const std::shared_ptr<const int>& number) {
    found.push_back(*number);
    return true;
  });
  return found;
}

TEST(PersistentSet, BehavesLikeStdSet) {
  SeededRandom random(1);
  Numbers numbers;
  std::set<int> model;
  for (int step = 0; step < 20'000; ++step) {
    const int number = static_cast<int>(random.Below(500));
    if (random.OneIn(2)) {
      numbers.Insert(std::make_shared<const int>(number));
      model.insert(number);
    } else {
      numbers.Erase(number);
      model.erase(number);
    }
    ASSERT_EQ(numbers.size(), model.size());
    const int probe = static_cast<int>(random.Below(500));
    ASSERT_EQ(numbers.Find(probe) != nullptr, model.contains(probe));
    const auto next = model.lower_bound(probe);
    const std::shared_ptr<const int> before = numbers.FindBefore(probe);
    ASSERT_EQ(before == nullptr, next == model.begin());
    if (before != nullptr) {
      ASSERT_EQ(*before, *std::prev(next));
    }
    if (step % 100 == 0) {
      ASSERT_EQ(From(numbers, probe), std::vector<int>(next, model.end()));
    }
  }
}

TEST(PersistentSet, CopyIsUnaffectedByChanges) {
  Numbers numbers;
  for (int number = 0; number < 100; ++number) numbers.Insert(std::make_shared<const int>(number));
  const Numbers before = numbers;
  for (int number = 0; number < 100; number += 2) numbers.Erase(number);
  EXPECT_EQ(numbers.size(), 50u);
  EXPECT_EQ(From(before, 0).size(), 100u);
}

// Sorted insertions would turn an unbalanced tree into a list, which is too deep for recursion.
TEST(PersistentSet, StaysBalancedWithSortedInput) {
  Numbers numbers;
  constexpr int kMany = 200'000;
  for (int number = 0; number < kMany; ++number) {
    numbers.Insert(std::make_shared<const int>(number));
  }
  EXPECT_EQ(From(numbers, kMany - 3), (std::vector<int>{kMany - 3, kMany - 2, kMany - 1}));
  for (int number = 0; number < kMany - 1; ++number) numbers.Erase(number);
  EXPECT_EQ(From(numbers, 0), std::vector<int>{kMany - 1});
}

}  // namespace
}  // namespace rutile::placement
