// Tests that a snapshot arrives completely or not at all, despite faults of the network, the disks
// and the processes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "codec/keys.h"
#include "engine/memory/memory_engine.h"
#include "engine/memory/memory_sst.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/sim_files.h"
#include "env/sim/sim_log.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"
#include "store/apply/apply_queue.h"
#include "store/snapshot/snapshot_receiver.h"
#include "store/snapshot/snapshot_sender.h"

namespace rutile::store {
namespace {

using engine::ColumnFamily;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

constexpr RegionId kSentRegion{7};
constexpr PeerId kFrom{11}, kTo{12}, kOther{13};
constexpr StoreId kSender{1}, kReceiver{2};
constexpr LogId kPosition{Term(3), Index(40)};

using Pairs = std::map<std::pair<ColumnFamily, std::string>, std::string>;

// A sender and a receiver, each with its own disk and executor.
class SnapshotTest : public ::testing::Test {
 protected:
  SnapshotTest() {
    options_.snapshot_chunk_bytes = 1000;
    options_.snapshot_window = 4;
    BootSender();
    BootReceiver();
  }

  void BootSender(std::uint64_t first_number = 1) {
    sender_executor_ = std::make_unique<sim::SimExecutor>(world_, clock_, "sender");
    sender_ = std::make_unique<SnapshotSender>(
        options_, *engine_, clock_, *sender_executor_, pacer_, first_number,
        [this](StoreId to, std::string message) {
          ++chunks_sent_;
          const auto chunk = std::get<SnapshotChunk>(DecodePeerMessage(message).value());
          has_sent_sst_ = has_sent_sst_ || chunk.data.starts_with('\x80');
          from_sender_->SendBulk(to, std::move(message));
        },
        [this](StoreId to) { return from_sender_->BulkTransferTime(to); },
        [this](RegionId, PeerId to, LogId id, bool sent) {
          ends_.push_back((sent ? "sent " : "gave up ") + ToString(id) + " to " + ToString(to));
        });
  }
  void BootReceiver() {
    receiver_.reset();
    receiver_ = std::make_unique<SnapshotReceiver>(
        options_, files_, *receiver_engine_, clock_, disk_, logger_,
        [this](StoreId to, std::string message) {
          EXPECT_EQ(to, kSender);
          from_receiver_->Send(to, std::move(message));
        },
        [this](const SnapshotChunk&) { return claim_succeeds_; },
        [this](const SnapshotChunk& last) { complete_.push_back(last); });
    ASSERT_TRUE(receiver_->RemoveLeftovers({}).ok());
  }
  // Connects both sides. As in a real store, incoming messages are posted to the background
  // executor.
  void Connect() {
    from_receiver_->Start([this](StoreId from, std::string_view bytes) {
      auto message = DecodePeerMessage(bytes).value();
      receiver_executor_.Post([this, from, chunk = std::get<SnapshotChunk>(std::move(message))] {
        receiver_->OnChunk(from, chunk);
      });
    });
    from_sender_->Start([this](StoreId, std::string_view bytes) {
      auto message = DecodePeerMessage(bytes).value();
      sender_executor_->Post([this, reply = std::get<SnapshotChunkReply>(message)] {
        last_reply_ = reply;
        sender_->OnReply(reply);
      });
    });
  }

  void Fill(int pairs) {
    engine::WriteBatch batch;
    for (int i = 0; i < pairs; ++i) {
      for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
        const std::string key = codec::DataKey("k" + std::to_string(i));
        const std::string value(static_cast<std::size_t>(i % 90), static_cast<char>('a' + i % 26));
        batch.Put(family, key, value);
        data_[{family, key}] = value;
      }
    }
    // These keys are outside the snapshot's ranges and must not be sent.
    batch.Put(ColumnFamily::kDefault, codec::DataKey("a"), "left of the region");
    batch.Put(ColumnFamily::kDefault, codec::DataKey("z"), "right of the region");
    batch.Put(ColumnFamily::kLock, codec::DataKey("k1"), "not among the ranges");
    batch.Put(ColumnFamily::kMeta, codec::AppliedKey(kSentRegion), EncodeApplied(kPosition));
    const std::string descriptor = EncodeRegion(
        {.id = kSentRegion,
         .peers = {{kFrom, kSender}, {kTo, kReceiver}, {kOther, kSender, PeerRole::kLearner}}});
    batch.Put(ColumnFamily::kMeta, codec::RegionKey(kSentRegion), descriptor);
    data_[{ColumnFamily::kMeta, codec::RegionKey(kSentRegion)}] = descriptor;
    ASSERT_TRUE(engine_->Write(batch).ok());
  }
  void Start(PeerId to = kTo, Term term = Term(9), bool may_send_ssts = true) {
    SnapshotSender::Request request{.region = kSentRegion,
                                    .from = kFrom,
                                    .to = {.id = to, .store = kReceiver},
                                    .term = term,
                                    .may_send_ssts = may_send_ssts};
    request.ranges_of = [](const Region&) {
      std::vector<DataRange> ranges;
      for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
        ranges.push_back({family, codec::DataKey("b"), codec::DataEndKey("y")});
      }
      return ranges;
    };
    sender_executor_->Post([this, request] { sender_->Start(request); });
  }
  void Run(Duration span = Seconds(30)) { world_.RunFor(span); }
  bool RunUntilEnd(std::size_t ends = 1) {
    return world_.RunUntil([&] { return ends_.size() >= ends; }, Seconds(600));
  }

  // Returns the pairs in the snapshot file, and checks that none occurs twice.
  Pairs Received(LogId id = kPosition) {
    Pairs pairs;
    auto reader = SnapshotFile(files_, kSentRegion, id).OpenForReading().value();
    SnapshotRecord record;
    while (reader.Next(&record).value()) {
      const bool is_new = pairs.emplace(std::pair(record.family, record.key), record.value).second;
      EXPECT_TRUE(is_new) << record.key;
    }
    for (const SnapshotSst& sst : reader.ssts()) {
      const engine::SortedMap records = engine::ReadMemorySst(files_, sst.file).value();
      EXPECT_EQ(records.size(), sst.records);
      EXPECT_TRUE(receiver_engine_->Ingest({sst.file}).ok());
      const auto snapshot = receiver_engine_->GetSnapshot();
      const auto ingested = snapshot->NewIterator(sst.file.family, {});
      for (ingested->Seek(""); ingested->Valid(); ingested->Next()) {
        pairs.emplace(std::pair(sst.file.family, ingested->key()), ingested->value());
      }
    }
    return pairs;
  }
  std::vector<std::string> Files() { return files_.List(SnapshotFile::Directory()).value(); }
  // Returns a chunk that a test can pass directly to the receiver.
  SnapshotChunk MakeChunk(std::uint64_t transfer, std::uint64_t number, bool last,
                          PeerId from = kFrom) {
    SnapshotChunk chunk{.region = kSentRegion,
                        .from = from,
                        .to = kTo,
                        .transfer = transfer,
                        .number = number,
                        .last = last,
                        .meta = {.id = kPosition},
                        .term = Term(9)};
    const std::string key = "t" + std::to_string(transfer) + "n" + std::to_string(number);
    AppendSnapshotRecord(&chunk.data, ColumnFamily::kDefault, key, "first of the chunk");
    AppendSnapshotRecord(&chunk.data, ColumnFamily::kDefault, key + "z", "");
    return chunk;
  }
  SnapshotChunkReply Deliver(const SnapshotChunk& chunk) {
    receiver_->OnChunk(kSender, chunk);
    Run(Milliseconds(10));
    return last_reply_;
  }

  sim::World world_{5};
  sim::SimNetwork network_{world_};
  sim::SimClock clock_{world_};
  sim::SimFileSystem sender_files_{world_};
  sim::SimFileSystem files_{world_};                   // The receiver's disk.
  std::unique_ptr<sim::SimExecutor> sender_executor_;  // Replaced when the sender restarts.
  sim::SimExecutor receiver_executor_{world_, clock_, "receiver"};
  std::unique_ptr<Transport> from_sender_ = network_.NewTransport(kSender);
  std::unique_ptr<Transport> from_receiver_ = network_.NewTransport(kReceiver);
  std::unique_ptr<engine::KvEngine> engine_ = engine::OpenMemoryEngine(sender_files_, "kv").value();
  ReplicaOptions options_;
  bool claim_succeeds_ = true;
  admission::BackgroundPacer pacer_{clock_, /*cpus=*/1};
  std::unique_ptr<SnapshotSender> sender_;
  DiskGuard disk_{1000};  // This and the logger belong to the receiver.
  sim::SimLogSink sink_{world_, kReceiver, nullptr};
  Logger logger_{sink_, LogLevel::kError};
  std::unique_ptr<engine::KvEngine> receiver_engine_ =
      engine::OpenMemoryEngine(files_, "kv").value();
  std::unique_ptr<SnapshotReceiver> receiver_;
  Pairs data_;  // The pairs that a snapshot must contain.
  std::vector<std::string> ends_;
  std::vector<SnapshotChunk> complete_;
  SnapshotChunkReply last_reply_;
  std::uint64_t chunks_sent_ = 0;
  bool has_sent_sst_ = false;
};

TEST_F(SnapshotTest, TransfersAllRangesInChunks) {
  Connect();
  Fill(300);
  Start();
  Run();
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(complete_[0].meta.id, kPosition);
  // The configuration comes from the descriptor that was written with the applied position.
  EXPECT_EQ(ToString(complete_[0].meta.configuration), "voters (11,12) learners (13)");
  const SnapshotFile file(files_, kSentRegion, kPosition);
  EXPECT_THAT(ReadDescriptor(file, kSentRegion).value().peers, SizeIs(3));
  EXPECT_EQ(ReadDescriptor(file, RegionId(8)).status().code(), Code::kCorruption);
  EXPECT_EQ(complete_[0].term, Term(9));
  EXPECT_EQ(Received(), data_);
  EXPECT_THAT(Files(), ElementsAre("7-40-3"));
  EXPECT_GT(chunks_sent_, 20u) << "the test needs many chunks";
  EXPECT_EQ(chunks_sent_, complete_[0].number + 1) << "chunks were resent on a link without loss";
}

TEST_F(SnapshotTest, ALargeOneIsSentAsSstsOnlyToAReceiverThatAcceptsThem) {
  Connect();
  Fill(12'000);
  for (const bool may_send_ssts : {false, true}) {
    ends_.clear();
    Start(kTo, Term(9), may_send_ssts);
    ASSERT_TRUE(RunUntilEnd());
    EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
    EXPECT_EQ(has_sent_sst_, may_send_ssts);
    EXPECT_THAT(Files(), ElementsAre("7-40-3", "7-40-3.0", "7-40-3.1"));
    EXPECT_TRUE(Received() == data_);
    for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
      ASSERT_TRUE(receiver_engine_->Discard(family, "", "").ok());
    }
  }
}

TEST_F(SnapshotTest, AnIncompleteSstIsRejected) {
  Connect();
  for (const bool has_end : {false, true}) {
    SnapshotChunk chunk = MakeChunk(has_end ? 2 : 1, 0, /*last=*/true);
    chunk.data.clear();
    AppendSnapshotSstPart(&chunk.data, ColumnFamily::kWrite, "part");
    if (has_end) AppendSnapshotSstEnd(&chunk.data, ColumnFamily::kWrite, 300);
    EXPECT_EQ(chunk.data.substr(0, 7), std::string("\x82\0\4part", 7));
    EXPECT_EQ(chunk.data.substr(7), std::string("\x82\2\xac\2\0", has_end ? 5 : 0));
    EXPECT_TRUE(Deliver(chunk).refused);
    EXPECT_THAT(Files(), IsEmpty());
  }
}

TEST_F(SnapshotTest, APausedTransferResumes) {
  Connect();
  Fill(300);
  pacer_.Update({.has_clients = true});
  const Duration pause = pacer_.Charge(admission::Work::kSnapshot, clock_.Now() - Seconds(1));
  Start();
  world_.RunFor(pause / 2);
  EXPECT_THAT(complete_, SizeIs(0));
  Run();
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  EXPECT_EQ(Received(), data_);
}

// The Raft core would ignore a snapshot whose last entry has a higher term than its message.
TEST_F(SnapshotTest, CarriesAtLeastTheTermOfItsLastEntry) {
  Connect();
  Fill(3);
  Start(kTo, Term(2));
  Run();
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(complete_[0].meta.id, kPosition);
  EXPECT_EQ(complete_[0].term, kPosition.term);
}

TEST_F(SnapshotTest, AGroupWithoutDataHasASnapshotToo) {
  Connect();
  Fill(0);
  Start();
  Run();
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  EXPECT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(Received(), data_) << "the descriptor";
}

TEST_F(SnapshotTest, IsUnaffectedByConcurrentWrites) {
  Connect();
  Fill(300);
  Start();
  ASSERT_TRUE(world_.RunUntil([this] { return chunks_sent_ > 4; }, Seconds(10)));
  engine::WriteBatch batch;
  batch.DeleteRange(ColumnFamily::kDefault, codec::DataKey("b"), codec::DataKey("y"));
  batch.Put(ColumnFamily::kWrite, codec::DataKey("x"), "new");
  batch.Put(ColumnFamily::kMeta, codec::AppliedKey(kSentRegion),
            EncodeApplied({Term(3), Index(41)}));
  ASSERT_TRUE(engine_->Write(batch).ok());
  Run();
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  EXPECT_EQ(Received(), data_);
}

TEST_F(SnapshotTest, AtMostAWindowOfChunksIsInFlight) {
  Fill(300);
  Start();  // No receiver is connected.
  Run(Milliseconds(400));
  EXPECT_EQ(chunks_sent_, 1u) << "the first chunk is sent alone because it may be rejected";
  sender_->OnReply({.region = kSentRegion, .from = kTo, .to = kFrom, .transfer = 1, .next = 1});
  EXPECT_EQ(chunks_sent_, 1 + options_.snapshot_window);
  Run(Seconds(1));
  EXPECT_EQ(chunks_sent_, 1 + 2 * options_.snapshot_window) << "the same chunks are resent";
}

TEST_F(SnapshotTest, ArrivesIntactOverALinkThatLosesReordersAndDuplicates) {
  Connect();
  Fill(300);
  for (int round = 0; round < 20; ++round) {
    SCOPED_TRACE(round);
    network_.SetAllLinks({.max_delay = Milliseconds(5),
                          .loss_per_million = 200'000,
                          .duplicate_per_million = 200'000,
                          .tail_per_million = 50'000,
                          .max_tail = Seconds(2),
                          .in_order = false});
    ends_.clear();
    complete_.clear();
    Start();
    ASSERT_TRUE(RunUntilEnd());
    ASSERT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
    // Late duplicates change nothing.
    Run(Seconds(5));
    ASSERT_THAT(complete_, SizeIs(1));
    ASSERT_EQ(Received(), data_);
    ASSERT_TRUE(SnapshotFile(files_, kSentRegion, kPosition).Remove().ok());
    ASSERT_THAT(Files(), IsEmpty());
  }
}

TEST_F(SnapshotTest, AReceiverThatRestartsHalfwayGetsAFreshTransfer) {
  Connect();
  Fill(300);
  Start();
  ASSERT_TRUE(world_.RunUntil([this] { return chunks_sent_ > 10; }, Seconds(10)));
  EXPECT_THAT(Files(), ElementsAre("7-40-3.part"));
  receiver_.reset();
  files_.CutPower();
  BootReceiver();
  EXPECT_THAT(Files(), IsEmpty());
  ASSERT_TRUE(RunUntilEnd());
  EXPECT_THAT(ends_, ElementsAre("gave up 40@3 to 12"));
  EXPECT_THAT(complete_, IsEmpty());
  EXPECT_THAT(Files(), IsEmpty());

  Start();
  ASSERT_TRUE(RunUntilEnd(2));
  EXPECT_EQ(ends_.back(), "sent 40@3 to 12");
  EXPECT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(Received(), data_);
}

TEST_F(SnapshotTest, ASenderThatRestartsHalfwayStartsAFreshTransfer) {
  Connect();
  Fill(300);
  Start();
  ASSERT_TRUE(world_.RunUntil([this] { return chunks_sent_ > 10; }, Seconds(10)));
  BootSender(1000);
  Start();
  ASSERT_TRUE(RunUntilEnd());
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(complete_[0].transfer, 1000u);
  EXPECT_EQ(Received(), data_) << "nothing of the earlier transfer is in the file";
  EXPECT_THAT(Files(), ElementsAre("7-40-3"));
}

TEST_F(SnapshotTest, TheSenderTimesOutWithoutReplies) {
  Fill(300);
  Start();
  Run(options_.snapshot_timeout);
  EXPECT_THAT(ends_, IsEmpty());
  Run(Seconds(1));
  EXPECT_THAT(ends_, ElementsAre("gave up 40@3 to 12"));
  const std::uint64_t sent = chunks_sent_;
  Run();
  EXPECT_EQ(chunks_sent_, sent) << "the sender must stop sending";
  EXPECT_EQ(sender_executor_->queued(), 0u);
}

TEST_F(SnapshotTest, ChunksThatTakeLongerThanTheTimeoutAreSentOnce) {
  Connect();
  Fill(300);
  Start();
  ASSERT_TRUE(RunUntilEnd());
  const std::uint64_t needed = std::exchange(chunks_sent_, 0);
  ends_.clear();
  network_.SetLink(kSender, kReceiver, {.bytes_per_second = 80});
  Start();
  ASSERT_TRUE(world_.RunUntil([this] { return !ends_.empty(); }, Seconds(3600)));
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  EXPECT_EQ(chunks_sent_, needed);
}

TEST_F(SnapshotTest, ASlowTransferThatProgressesDoesNotTimeOut) {
  Connect();
  Fill(300);
  network_.SetAllLinks({.min_delay = Seconds(2), .max_delay = Seconds(3)});
  Start();
  ASSERT_TRUE(RunUntilEnd());
  EXPECT_GT(world_.Now(), 2 * options_.snapshot_timeout);
  EXPECT_THAT(ends_, ElementsAre("sent 40@3 to 12"));
  EXPECT_EQ(Received(), data_);
}

TEST_F(SnapshotTest, ATransferInProgressIsNotStartedAgain) {
  Connect();
  Fill(300);
  Start();
  Start();
  Run();
  EXPECT_THAT(ends_, SizeIs(1));
  EXPECT_THAT(complete_, SizeIs(1));
}

TEST_F(SnapshotTest, AGroupThatHasAppliedNothingHasNoSnapshot) {
  Connect();
  Start();
  Run();
  EXPECT_THAT(ends_, ElementsAre("gave up 0@0 to 12"));
  EXPECT_EQ(chunks_sent_, 0u);
}

TEST_F(SnapshotTest, ChunksAreAcceptedOnceAndInOrder) {
  Connect();
  EXPECT_EQ(Deliver(MakeChunk(5, 0, false)).next, 1u);
  EXPECT_EQ(Deliver(MakeChunk(5, 0, false)).next, 1u);
  EXPECT_EQ(Deliver(MakeChunk(5, 2, true)).next, 1u) << "out of order";
  EXPECT_THAT(complete_, IsEmpty());
  EXPECT_EQ(Deliver(MakeChunk(5, 1, false)).next, 3u) << "the last chunk has waited";
  EXPECT_THAT(complete_, SizeIs(1));
  // The last chunk is acknowledged again, because the first reply may have been lost.
  const SnapshotChunkReply again = Deliver(MakeChunk(5, 2, true));
  EXPECT_EQ(again.next, 3u);
  EXPECT_FALSE(again.refused);
  EXPECT_THAT(complete_, SizeIs(1));
  EXPECT_THAT(Received(), SizeIs(6));
}

TEST_F(SnapshotTest, AtMostAWindowOfEarlyChunksIsHeld) {
  Connect();
  Deliver(MakeChunk(5, 0, false));
  for (std::uint64_t number = 20; number > 1; --number) Deliver(MakeChunk(5, number, false));
  EXPECT_EQ(Deliver(MakeChunk(5, 1, false)).next, 1 + options_.snapshot_window);
}

TEST_F(SnapshotTest, ReorderedChunksAreNotSentAgain) {
  Connect();
  Fill(300);
  network_.SetAllLinks({.max_delay = Milliseconds(5), .in_order = false});
  Start();
  ASSERT_TRUE(RunUntilEnd());
  EXPECT_EQ(Received(), data_);
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(chunks_sent_, complete_[0].number + 1);
}

TEST_F(SnapshotTest, ALaterChunkIsRejectedOnlyIfAcknowledgedChunksWereLost) {
  Connect();
  SnapshotChunk chunk = MakeChunk(5, 1, false);
  EXPECT_FALSE(Deliver(chunk).refused) << "the first chunk may still arrive";
  EXPECT_EQ(last_reply_.next, 0u);
  chunk.acknowledged = 1;
  EXPECT_TRUE(Deliver(chunk).refused);
  EXPECT_THAT(Files(), IsEmpty());
}

TEST_F(SnapshotTest, ASecondSenderWaitsAndTheFirstOnesNextAttemptDoesNot) {
  Connect();
  EXPECT_FALSE(Deliver(MakeChunk(5, 0, false)).refused);
  EXPECT_TRUE(Deliver(MakeChunk(6, 0, false, kOther)).refused);
  EXPECT_EQ(Deliver(MakeChunk(8, 1, false)).next, 0u)
      << "the first chunk of this attempt has not arrived yet";
  EXPECT_EQ(Deliver(MakeChunk(5, 1, false)).next, 2u) << "the first attempt continues";
  EXPECT_EQ(Deliver(MakeChunk(9, 0, false)).next, 1u) << "the first sender starts a new attempt";
  EXPECT_TRUE(Deliver(MakeChunk(5, 2, true)).refused) << "the new attempt has ended the old one";
  EXPECT_EQ(Deliver(MakeChunk(9, 1, true)).next, 2u);
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_EQ(complete_[0].transfer, 9u);
  EXPECT_THAT(Received(), SizeIs(4));
  EXPECT_FALSE(Deliver(MakeChunk(6, 0, false, kOther)).refused)
      << "the second sender is accepted now";
}

TEST_F(SnapshotTest, ATimedOutSenderIsReplacedByAnother) {
  Connect();
  EXPECT_FALSE(Deliver(MakeChunk(5, 0, false)).refused);
  Run(options_.snapshot_timeout + Seconds(1));
  EXPECT_FALSE(Deliver(MakeChunk(6, 0, true, kOther)).refused);
  ASSERT_THAT(complete_, SizeIs(1));
  EXPECT_THAT(Received(), SizeIs(2));
  EXPECT_THAT(Files(), ElementsAre("7-40-3"));
}

TEST_F(SnapshotTest, ARestartedSenderWithLowerNumbersReplacesItsTimedOutTransfer) {
  Connect();
  EXPECT_FALSE(Deliver(MakeChunk(5, 0, false)).refused);
  Run(options_.snapshot_timeout + Seconds(1));
  EXPECT_FALSE(Deliver(MakeChunk(2, 0, true)).refused);
  EXPECT_THAT(complete_, SizeIs(1));
}

TEST_F(SnapshotTest, ADiskErrorRejectsTheTransferAndLeavesNoFiles) {
  Connect();
  for (const auto operation :
       {sim::SimFileSystem::Operation::kWrite, sim::SimFileSystem::Operation::kSync}) {
    EXPECT_FALSE(Deliver(MakeChunk(5, 0, false)).refused);
    files_.FailNext(operation);
    EXPECT_TRUE(Deliver(MakeChunk(5, 1, true)).refused);
    EXPECT_THAT(complete_, IsEmpty());
    EXPECT_THAT(Files(), IsEmpty());
  }
  files_.FailNext(sim::SimFileSystem::Operation::kWrite);
  EXPECT_TRUE(Deliver(MakeChunk(5, 0, true)).refused) << "the file cannot be created";
  EXPECT_THAT(Files(), IsEmpty());
}

TEST_F(SnapshotTest, ARejectionEndsTheTransfer) {
  Connect();
  Fill(300);
  Start();
  ASSERT_TRUE(world_.RunUntil([this] { return chunks_sent_ > 10; }, Seconds(10)));
  files_.FailNext(sim::SimFileSystem::Operation::kWrite);
  Run();
  EXPECT_THAT(ends_, ElementsAre("gave up 40@3 to 12"));
  EXPECT_THAT(complete_, IsEmpty());
  EXPECT_THAT(Files(), IsEmpty());
}

TEST_F(SnapshotTest, IsRejectedBeforeItUsesTheDiskReserveAndAcceptedWhenSpaceIsFree) {
  Connect();
  Fill(300);
  const auto attempt = [this] {
    chunks_sent_ = 0;
    Start();
    EXPECT_TRUE(RunUntilEnd(ends_.size() + 1));
    return ends_.back() + " after " + (chunks_sent_ > 1 ? "many" : "one");
  };
  disk_.Observe(std::uint64_t{21'000}, {});
  EXPECT_EQ(attempt(), "gave up 40@3 to 12 after many");
  EXPECT_THAT(Files(), IsEmpty()) << "the partial files are removed";
  disk_.Observe(std::uint64_t{41'000}, {});
  EXPECT_EQ(attempt(), "gave up 40@3 to 12 after one") << "it is known to be larger";
  disk_.Observe(std::uint64_t{1'000'000}, {});
  EXPECT_EQ(attempt(), "sent 40@3 to 12 after many");
  EXPECT_EQ(Received(), data_);
}

TEST_F(SnapshotTest, AnOversizedSnapshotIsRetriedLaterBecauseItMayHaveShrunk) {
  Connect();
  Fill(300);
  disk_.Observe(std::uint64_t{21'000}, {});
  Start();
  ASSERT_TRUE(RunUntilEnd());
  engine::WriteBatch batch;
  for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
    batch.DeleteRange(family, codec::DataKey("b"), codec::DataKey("y"));
  }
  ASSERT_TRUE(engine_->Write(batch).ok());
  Run(Seconds(600));
  Start();
  ASSERT_TRUE(RunUntilEnd(2));
  EXPECT_THAT(ends_, ElementsAre("gave up 40@3 to 12", "sent 40@3 to 12"));
}

TEST_F(SnapshotTest, IsDroppedWhenTheLogHasCaughtUp) {
  Connect();
  EXPECT_FALSE(Deliver(MakeChunk(5, 0, false)).refused);
  receiver_->OnChunk(kSender, MakeChunk(5, 1, false), false);
  Run(Milliseconds(10));
  EXPECT_TRUE(last_reply_.refused);
  EXPECT_THAT(Files(), IsEmpty());
  EXPECT_THAT(complete_, IsEmpty());
}

// A snapshot that was reported to the replica is durable, at whichever disk operation the power
// fails.
TEST_F(SnapshotTest, IsReportedCompleteOnlyWhenDurable) {
  bool was_cut = true;
  std::set<bool> reported;
  for (std::uint64_t cut_at = 1; was_cut; ++cut_at) {
    files_.Wipe();
    BootReceiver();
    complete_.clear();
    files_.FailPowerAfter(cut_at);
    for (std::uint64_t number = 0; number < 3; ++number) {
      receiver_->OnChunk(kSender, MakeChunk(cut_at, number, number == 2));
    }
    reported.insert(!complete_.empty());
    was_cut = !files_.has_power();
    receiver_.reset();
    files_.CutPower();
    if (!complete_.empty()) {
      ASSERT_THAT(Received(), SizeIs(6)) << cut_at;
    }
  }
  EXPECT_THAT(reported, SizeIs(2));
}

TEST_F(SnapshotTest, LeftoversAreRemovedAtStartExceptWhatIsNeeded) {
  Connect();
  EXPECT_FALSE(Deliver(MakeChunk(5, 0, true)).refused);
  SnapshotChunk other = MakeChunk(6, 0, true);
  other.meta.id = {Term(4), Index(50)};
  EXPECT_FALSE(Deliver(other).refused);
  EXPECT_FALSE(Deliver(MakeChunk(7, 0, false)).refused);
  EXPECT_THAT(Files(), ElementsAre("7-40-3", "7-40-3.part", "7-50-4"));
  EXPECT_TRUE(receiver_->RemoveLeftovers({"snapshot/7-50-4"}).ok());
  EXPECT_THAT(Files(), ElementsAre("7-50-4"));
}

}  // namespace
}  // namespace rutile::store
