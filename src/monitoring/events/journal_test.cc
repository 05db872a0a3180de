// Tests the event journal, its cursors, its queries and its file.

#include "monitoring/events/journal.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/crc32c.h"
#include "codec/integers.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "monitoring/events/journal_file.h"

namespace rutile::monitoring {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

ClusterEvent EventAt(std::uint64_t time_ms, const std::string& kind = "node") {
  ClusterEvent event;
  event.set_time_ms(time_ms);
  event.set_kind(kind);
  return event;
}

std::vector<std::uint64_t> TimesOf(const std::vector<EventPtr>& events) {
  std::vector<std::uint64_t> times;
  times.reserve(events.size());
  for (const EventPtr& event : events) times.push_back(event->time_ms());
  return times;
}

void CopyEvents(const EventJournal& from, EventJournal& to) {
  for (const EventPtr& event : from.After(EventCursor())) to.Merge(*event);
}

TEST(EventJournal, AFloodEvictsOnlyItsOwnKind) {
  EventJournal journal(1);
  journal.Append(EventAt(1, "setting"));
  for (std::uint64_t i = 0; i < 3000; ++i) journal.Append(EventAt(2 + i, "election"));
  EXPECT_EQ(journal.After(EventCursor()).size(), EventJournal::kMaxEventsPerKind + 1);
  EXPECT_THAT(TimesOf(journal.Find({.kinds = {"setting"}}, 10)), ElementsAre(1));
}

TEST(EventJournal, FailedChangesEvictNoChange) {
  EventJournal journal(1);
  for (std::uint64_t i = 0; i < 3000; ++i) {
    ClusterEvent event = EventAt(1 + i, "setting");
    event.set_level(i == 0 ? "info" : "warn");
    journal.Append(event);
  }
  EXPECT_EQ(journal.After(EventCursor()).front()->time_ms(), 1u);
}

TEST(EventJournal, ACursorFromOneNodeIsValidOnAnother) {
  EventJournal first(1), second(2);
  first.Append(EventAt(10));
  second.Append(EventAt(5));
  const EventCursor cursor(first.cursor().ToProto());
  first.Append(EventAt(20));
  CopyEvents(first, second);
  CopyEvents(first, second);
  EXPECT_THAT(TimesOf(second.After(cursor)), ElementsAre(5, 20));
  EXPECT_THAT(second.After(second.cursor()), IsEmpty());
}

TEST(EventJournal, AProcessOutlivesAnyNumberOfRestartsOfAnother) {
  EventJournal journal(1);
  journal.Append(EventAt(1));
  for (std::uint64_t i = 0; i < 2 * EventCursor::kMaxOrigins; ++i) {
    EventJournal restarted(2);
    restarted.Append(EventAt(100 + i));
    CopyEvents(restarted, journal);
  }
  const EventCursor cursor = journal.cursor();
  EXPECT_EQ(cursor.ToProto().sequences().size(), EventCursor::kMaxOrigins);
  journal.Append(EventAt(2));
  EXPECT_THAT(TimesOf(journal.After(cursor)), ElementsAre(2));
}

TEST(EventJournal, FindsTheNewestMatchesInPages) {
  EventJournal journal(1);
  for (const std::uint64_t time : {30u, 10u, 40u, 20u}) journal.Append(EventAt(time));
  const std::vector<EventPtr> page = journal.Find({}, 2);
  EXPECT_THAT(TimesOf(page), ElementsAre(40, 30));
  EXPECT_THAT(TimesOf(journal.Find({}, 9, EventId(*page.back()))), ElementsAre(20, 10));
  EXPECT_THAT(TimesOf(journal.Find({.since_ms = 20, .until_ms = 30}, 9)), ElementsAre(30, 20));
  for (const char* id : {"", "1-2", "1-2-3-4", "1-x-3"}) EXPECT_FALSE(ParseEventId(id)) << id;
}

class JournalFileTest : public ::testing::Test {
 protected:
  // Returns the times of the events that a restarted node loads.
  std::vector<std::uint64_t> Reload(Code expected, ClusterId cluster = ClusterId(7)) {
    EventJournal loaded(2);
    EXPECT_EQ(JournalFile(files_, cluster, loaded).Load().code(), expected);
    return TimesOf(loaded.After(EventCursor()));
  }
  Status AppendAndSave(std::uint64_t time_ms) {
    journal_.Append(EventAt(time_ms));
    return file_.Save();
  }

  sim::World world_{1};
  sim::SimFileSystem files_{world_};
  EventJournal journal_{1};
  JournalFile file_{files_, ClusterId(7), journal_};
};

TEST_F(JournalFileTest, HasTheDocumentedFormat) {
  ASSERT_TRUE(AppendAndSave(1).ok());
  const std::string record("\x09\x01\x00\x10\x00\x00\x00\x00\x00\x10\x01\x18\x01\x22\x04node", 19);
  std::string expected = "rutile-events 1 7\n";
  codec::PutFixed32(&expected, codec::Crc32c(record));
  EXPECT_EQ(files_.ContentsOf(JournalFile::kPath), expected + "\x13" + record);
}

TEST_F(JournalFileTest, SavedEventsSurviveAPowerFailure) {
  for (const std::uint64_t time : {1u, 2u, 3u}) ASSERT_TRUE(AppendAndSave(time).ok());
  files_.CutPower();
  EXPECT_THAT(Reload(Code::kOk), ElementsAre(1, 2, 3));
  EXPECT_THAT(Reload(Code::kCorruption, ClusterId(8)), IsEmpty());
}

TEST_F(JournalFileTest, KeepsTheEventsBeforeDamage) {
  ASSERT_TRUE(AppendAndSave(1).ok());
  const std::uint64_t intact = files_.SizeOf(JournalFile::kPath);
  for (const std::uint64_t time : {2u, 3u}) ASSERT_TRUE(AppendAndSave(time).ok());
  ASSERT_TRUE(files_.Open(JournalFile::kPath).value()->Truncate(intact + 30).ok());
  EXPECT_THAT(Reload(Code::kCorruption), ElementsAre(1, 2));
  files_.FlipBit(JournalFile::kPath, 8 * (intact + 10));
  EXPECT_THAT(Reload(Code::kCorruption), ElementsAre(1));
}

TEST_F(JournalFileTest, CatchesUpAfterAFailedSync) {
  ASSERT_TRUE(AppendAndSave(1).ok());
  files_.FailNext(sim::DiskOperation::kSync);
  EXPECT_FALSE(AppendAndSave(2).ok());
  EXPECT_TRUE(file_.Save().ok());
  EXPECT_THAT(Reload(Code::kOk), ElementsAre(1, 2));
}

TEST_F(JournalFileTest, StaysBounded) {
  for (std::uint64_t time = 1; time <= 30'000; ++time) {
    journal_.Append(EventAt(time));
    if (time % 500 == 0) {
      ASSERT_TRUE(file_.Save().ok());
    }
  }
  EXPECT_LT(files_.SizeOf(JournalFile::kPath), 30 * 7000u);
  EXPECT_EQ(Reload(Code::kOk).back(), 30'000u);
}

}  // namespace
}  // namespace rutile::monitoring
