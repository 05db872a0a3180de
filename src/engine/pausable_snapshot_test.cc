#include "engine/pausable_snapshot.h"

#include <gtest/gtest.h>

#include <string>

#include "base/random.h"
#include "engine/testing/engines.h"

namespace rutile::engine {
namespace {

std::string PositionOf(const Cursor& cursor) {
  if (!cursor.Valid()) return cursor.status().ToString();
  return std::string(cursor.key()) + "=" + std::string(cursor.value());
}

// It makes the same random moves with a plain cursor and with one that is paused between them,
// while other writes and flushes go on.
class PausedCursors : public ::testing::Test {
 protected:
  PausedCursors() {
    for (int i = 0; i < 100; ++i) WriteOne();
    snapshot_ = engine_->GetSnapshot();
  }

  std::string VersionedKey() {
    return std::to_string(random_.Below(10)) + std::string(kVersionBytes - 1, '0') +
           std::to_string(random_.Below(10));
  }
  void WriteOne() {
    WriteBatch batch;
    batch.Put(ColumnFamily::kWrite, VersionedKey(), std::string(1000 + random_.Below(1000), 'v'));
    engine_.Write(batch);
  }

  template <class Moving, class Move>
  void Compare(PausableSnapshot& pausable, Moving& plain, Moving& paused, const Move& move) {
    for (int step = 0; step < 1000; ++step) {
      const std::string target = VersionedKey();
      const bool seeks = !plain.Valid() || random_.OneIn(8);
      const bool is_backward = random_.OneIn(3);
      for (Moving* cursor : {&plain, &paused})
        move(*cursor, seeks ? &target : nullptr, is_backward);
      if (random_.OneIn(2)) {
        pausable.Pause();
        ASSERT_FALSE(pausable.has_open_cursors());
        WriteOne();
      }
      ASSERT_EQ(PositionOf(paused), PositionOf(plain)) << "step " << step;
    }
  }

  SeededRandom random_{1};
  testing::EngineUnderTest engine_{testing::EngineKind::kRocksWithTinyBuffers};
  std::unique_ptr<const Snapshot> snapshot_;
};

TEST_F(PausedCursors, AnIteratorResumesInBothDirections) {
  PausableSnapshot pausable(*snapshot_);
  const Bounds bounds{.lower = "2", .upper = "8"};
  Compare(pausable, *snapshot_->NewIterator(ColumnFamily::kWrite, bounds),
          *pausable.NewIterator(ColumnFamily::kWrite, bounds),
          [](Iterator& iterator, const std::string* target, bool is_backward) {
            if (target == nullptr) return is_backward ? iterator.Prev() : iterator.Next();
            is_backward ? iterator.SeekBefore(*target) : iterator.Seek(*target);
          });
  EXPECT_FALSE(pausable.has_open_cursors());
}

TEST_F(PausedCursors, AVersionCursorStaysWithItsKey) {
  PausableSnapshot pausable(*snapshot_);
  Compare(pausable, *snapshot_->NewVersionCursor(), *pausable.NewVersionCursor(),
          [](Cursor& cursor, const std::string* target, bool /*is_backward*/) {
            target == nullptr ? cursor.Next() : cursor.Seek(*target);
          });
}

}  // namespace
}  // namespace rutile::engine
