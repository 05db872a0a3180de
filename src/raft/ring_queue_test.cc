#include "raft/ring_queue.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "base/random.h"

namespace rutile::raft {
namespace {

// The values own heap memory, so that the sanitizers detect ownership errors.
template <class Ring>
void CompareWithADeque() {
  SeededRandom random(7);
  Ring ring;
  std::deque<std::string> model;
  for (int step = 0; step < 20'000; ++step) {
    const std::uint64_t choice = random.Below(100);
    // The queue alternately grows and shrinks, so that it wraps around at many sizes.
    const bool growing = (step / 500) % 2 == 0;
    if (choice < (growing ? 60U : 30U)) {
      ring.push_back("a value that is long: " + std::to_string(random.Next()));
      model.push_back(ring.back());
    } else if (choice == 98) {
      Ring moved = std::move(ring);
      ASSERT_TRUE(ring.empty());  // NOLINT(bugprone-use-after-move)
      ring = std::move(moved);
    } else if (choice == 99) {
      ring.clear();
      model.clear();
    } else if (!model.empty() && choice % 3 == 0) {
      ring.pop_back();
      model.pop_back();
    } else if (!model.empty()) {
      ring.pop_front();
      model.pop_front();
    }
    ASSERT_EQ(ring.size(), model.size());
    ASSERT_EQ(ring.empty(), model.empty());
    if (model.empty()) continue;
    ASSERT_EQ(ring.front(), model.front());
    ASSERT_EQ(ring.back(), model.back());
    const std::size_t first = random.Below(model.size());
    ASSERT_EQ(ring[first], model[first]);
  }
}

TEST(RingQueue, MatchesADequeUnderRandomOperations) { CompareWithADeque<RingQueue<std::string>>(); }

TEST(RingQueue, MatchesADequeWithInlineStorage) {
  CompareWithADeque<RingQueue<std::string, 1>>();
  CompareWithADeque<RingQueue<std::string, 3>>();
}

TEST(RingQueue, DestroysRemovedValues) {
  const auto value = std::make_shared<int>(1);
  RingQueue<std::shared_ptr<int>> ring;
  for (int i = 0; i < 5; ++i) ring.push_back(value);
  EXPECT_EQ(value.use_count(), 6);
  ring.pop_front();
  ring.pop_back();
  EXPECT_EQ(value.use_count(), 4);
  ring.clear();
  EXPECT_EQ(value.use_count(), 1);
}

TEST(RingQueue, CopyIsIndependent) {
  RingQueue<int> ring;
  for (int i = 0; i < 3; ++i) ring.push_back(i);
  RingQueue<int> copy = ring;
  ring.pop_front();
  ring.push_back(9);
  EXPECT_EQ(copy.front(), 0);
  EXPECT_EQ(copy.back(), 2);
  EXPECT_EQ(copy.size(), 3U);
}

}  // namespace
}  // namespace rutile::raft
