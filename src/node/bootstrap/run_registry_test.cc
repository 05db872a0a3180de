#include "node/bootstrap/run_registry.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"
#include "node/bootstrap/founding_record.h"

namespace rutile::node {
namespace {

constexpr std::uint64_t kTestNowMs = 1'800'000'000'000;

// A data directory, and the registry of the process that currently runs on it.
struct RunningStore {
  explicit RunningStore(std::uint64_t store)
      : identity{.cluster = ClusterId(7), .store = StoreId(store), .name = "n"} {
    Restart();
  }
  void Restart() {
    registry = std::make_unique<RunRegistry>(
        files, LoadOrBeginRunRecord(files, identity, kTestNowMs).value(), ++runs);
    EXPECT_TRUE(registry->Save(/*advance=*/false).ok());
  }
  void Advance(int times) {
    for (int i = 0; i < times; ++i) EXPECT_TRUE(registry->Save(/*advance=*/true).ok());
  }
  std::string Copy() { return files.ReadAll("RUNS").value(); }
  void RestartOn(const std::string& copy) {
    EXPECT_TRUE(WriteFileAtomically(files, ".", "RUNS", copy).ok());
    Restart();
  }
  Status Meet(const RunningStore& other) {
    return registry->Admit(other.identity.store, *other.registry->introduction());
  }

  testing::TemporaryDirectory directory;
  posix::PosixFileSystem files{directory.path()};
  Identity identity;
  std::uint64_t runs = 0;
  std::unique_ptr<RunRegistry> registry;
};

std::string HexOf(const std::string& bytes) {
  std::string hex;
  for (const char c : bytes) {
    hex += "0123456789abcdef"[static_cast<unsigned char>(c) >> 4];
    hex += "0123456789abcdef"[static_cast<unsigned char>(c) & 15];
  }
  return hex;
}

TEST(RunRegistry, AStoreIsAdmittedAfterAnyNumberOfUnseenRestarts) {
  RunningStore store(1), peer(2);
  for (const std::size_t restarts : {std::size_t{0}, std::size_t{1}, RunHistory::kMaxRuns + 2}) {
    for (std::size_t i = 0; i < restarts; ++i) store.Restart();
    store.Advance(2);
    EXPECT_TRUE(peer.Meet(store).ok()) << restarts;
  }
}

TEST(RunRegistry, ACopyFromBeforeTheLastRunIsRefusedHoweverLongItRuns) {
  RunningStore store(1), peer(2);
  const std::string copy = store.Copy();
  store.Restart();
  ASSERT_TRUE(peer.Meet(store).ok());
  ASSERT_TRUE(peer.registry->Save(/*advance=*/false).ok());
  peer.Restart();
  store.RestartOn(copy);
  store.Advance(10);
  EXPECT_EQ(peer.Meet(store).code(), Code::kFailedPrecondition);
  EXPECT_FALSE(store.registry->Covers(*peer.registry->LastSeen(StoreId(1))));
}

TEST(RunRegistry, ACopyTakenDuringARunIsRefused) {
  RunningStore store(1), peer(2);
  const std::string copy = store.Copy();
  store.Advance(1);
  ASSERT_TRUE(peer.Meet(store).ok());
  store.RestartOn(copy);
  EXPECT_EQ(peer.Meet(store).code(), Code::kFailedPrecondition);
}

TEST(RunRegistry, AnOvertakenIntroductionIsAdmittedButARolledBackProcessIsNot) {
  RunningStore store(1), peer(2);
  const std::string first = *store.registry->introduction();
  store.Advance(1);
  ASSERT_TRUE(peer.Meet(store).ok());
  EXPECT_TRUE(peer.registry->Admit(StoreId(1), first).ok());
  store.Advance(10);
  ASSERT_TRUE(peer.Meet(store).ok());
  const Status late = peer.registry->Admit(StoreId(1), first);
  EXPECT_EQ(late.code(), Code::kFailedPrecondition);
  EXPECT_NE(late.message().find("overloaded"), std::string::npos);
  EXPECT_EQ(peer.registry->Admit(StoreId(1), first.substr(0, 4)).code(), Code::kInvalidArgument);
}

TEST(RunRegistry, ACorruptFileDoesNotMakeTheNodeStale) {
  RunningStore store(1), peer(2);
  store.Advance(3);
  ASSERT_TRUE(peer.Meet(store).ok());
  std::string damaged = store.Copy();
  damaged.back() ^= 1;
  store.RestartOn(damaged);
  EXPECT_TRUE(peer.Meet(store).ok());
}

TEST(RunRegistry, AStoreIdIsReservedForOneDirectory) {
  RunningStore store(1), peer(2);
  peer.registry->Reserve(StoreId(1), 11);
  peer.registry->Reserve(StoreId(1), 12);
  EXPECT_EQ(peer.registry->LastSeen(StoreId(1)), RunMark{.run = 11});
  EXPECT_TRUE(peer.Meet(store).ok());
}

TEST(RunRegistry, NodesThatJoinedLearnThatTheClusterIdIsRandom) {
  RunningStore founder(1), joined(1000);
  ASSERT_TRUE(RemoveRunRecord(founder.files).ok());
  ASSERT_TRUE(SaveFoundingRecord(founder.files, {.cluster = ClusterId(7),
                                                 .founding = Founding{.cluster = ClusterId(7)}})
                  .ok());
  founder.Restart();
  EXPECT_FALSE(joined.registry->has_random_id());
  ASSERT_TRUE(joined.Meet(founder).ok());
  EXPECT_TRUE(joined.registry->has_random_id());
}

TEST(IdentityFiles, RunsHasTheDocumentedBytes) {
  RunningStore store(1);
  store.registry->Reserve(StoreId(2), 9);
  store.Advance(1);
  // The expected bytes follow the magic line and the checksum.
  EXPECT_EQ(HexOf(store.Copy().substr(std::string("rutile-runs\n").size() + 4)),
            "01000000"
            "070000000000000001016e00"
            "0101010000000000000002"
            "0102090000000000000000");
}

TEST(IdentityFiles, FoundingHasTheDocumentedBytes) {
  const testing::TemporaryDirectory directory;
  posix::PosixFileSystem files(directory.path());
  const Founding founding{.cluster = ClusterId(7), .directories = {{StoreId(1), 3}}};
  const FoundingRecord record{
      .list = ClusterId(5),
      .store = StoreId(1),
      .name = "n",
      .votes = {.directory = 3, .promised = 17, .accepted_ballot = 9, .accepted = founding},
      .cluster = ClusterId(7)};
  ASSERT_TRUE(SaveFoundingRecord(files, record).ok());
  EXPECT_EQ(LoadFoundingRecord(files).value(), record);
  const std::string bytes = files.ReadAll("FOUNDING").value();
  EXPECT_EQ(HexOf(bytes.substr(std::string("rutile-founding\n").size() + 4)),
            "01000000"
            "050000000000000001016e"
            "03000000000000001109"
            "01070000000000000001010300000000000000"
            "00070000000000000000");
  for (std::size_t size = 0; size < bytes.size(); size += 7) {
    ASSERT_TRUE(WriteFileAtomically(files, ".", "FOUNDING", bytes.substr(0, size)).ok());
    EXPECT_EQ(LoadFoundingRecord(files).status().code(), Code::kCorruption) << size;
  }
}

}  // namespace
}  // namespace rutile::node
