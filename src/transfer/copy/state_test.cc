#include "transfer/copy/state.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <fstream>
#include <optional>
#include <string>

#include "env/posix/posix_files.h"
#include "env/testing/temporary_directory.h"

namespace rutile::copy {
namespace {

State ExampleState() {
  return {.identity = "raw keys in [, ) from cluster 1 to cluster 2",
          .timestamp = 7,
          .segments = {{.range = {"", "a"}, .next = ""},
                       {.range = {"a", "b\n"}, .next = std::nullopt},
                       {.range = {"b\n", ""}, .next = "c"}},
          .destination = Checksum{.crc64_xor = UINT64_MAX, .pairs = 2, .bytes = 3},
          .first_expiry = 1};
}

class CopyState : public ::testing::Test {
 protected:
  std::string Saved(const State& state) {
    EXPECT_TRUE(file_.Save(EncodeState(state)).ok());
    return posix::PosixFileSystem(directory_.path()).ReadAll("state").value();
  }
  std::optional<State> Loaded(const std::string& bytes) {
    std::ofstream(file_.path()) << bytes;
    const Result<std::optional<State>> state = LoadState(file_);
    EXPECT_TRUE(!state.ok() || state.value());
    return state.ok() ? state.value() : std::nullopt;
  }

  const rutile::testing::TemporaryDirectory directory_;
  job::StateFile file_{job::ThisProcess(), directory_.path() + "/state"};
};

TEST_F(CopyState, HasGoldenBytes) {
  const std::string golden =
      "rutile copy state 1\n"
      "raw keys in [, ) from cluster 1 to cluster 2\n"
      "timestamp 7\n"
      "expiry 1\n"
      "destination 18446744073709551615 2 3\n"
      "segment x x61 x\n"
      "segment x61 x620a done\n"
      "segment x620a x x63\n"
      "end 212a1c0646937475\n";
  EXPECT_EQ(Saved(ExampleState()), golden);
  EXPECT_EQ(Loaded(golden), ExampleState());
}

TEST_F(CopyState, HasGoldenBytesWhenItFollows) {
  const State state{
      .identity = "raw keys in [, ) from cluster 1 to cluster 2",
      .timestamp = 7,
      .follow = FollowState{.position = {.checkpoint = 8, .pending = 9, .consistent_from = 10},
                            .is_stopped = true,
                            .lag_ms = 11,
                            .updated_at_ms = 12}};
  const std::string golden =
      "rutile copy state 2\n"
      "raw keys in [, ) from cluster 1 to cluster 2\n"
      "timestamp 7\n"
      "expiry 0\n"
      "checkpoint 8\n"
      "pending 9\n"
      "consistent 10\n"
      "stopped 1\n"
      "lag 11 12\n"
      "end 02f3a1454a2767d9\n";
  EXPECT_EQ(Saved(state), golden);
  EXPECT_EQ(Loaded(golden), state);
}

TEST_F(CopyState, HasGoldenBytesWithDigests) {
  State state{.identity = "transactional keys in [, ) from cluster 1 to cluster 2",
              .segments = {{.range = {"", "b"}, .next = "a", .digest = UINT64_MAX},
                           {.range = {"b", ""}, .next = "b"}}};
  const std::string golden =
      "rutile copy state 3\n"
      "transactional keys in [, ) from cluster 1 to cluster 2\n"
      "timestamp 0\n"
      "expiry 0\n"
      "segment x x62 x61\n"
      "digest 18446744073709551615\n"
      "segment x62 x x62\n";
  EXPECT_EQ(EncodeState(state), golden);
  EXPECT_EQ(DecodeState(golden), state);
  state.follow.emplace();
  EXPECT_TRUE(EncodeState(state).starts_with("rutile copy state 4\n"));
  EXPECT_EQ(DecodeState(EncodeState(state)), state);
}

TEST_F(CopyState, RejectsEveryTruncationAndChangedByte) {
  const std::string text = Saved(ExampleState());
  for (std::size_t i = 0; i < text.size(); ++i) {
    std::string changed = text;
    changed[i] ^= 1;
    EXPECT_EQ(Loaded(changed), std::nullopt) << i;
    EXPECT_EQ(Loaded(text.substr(0, i)), std::nullopt) << i;
  }
}

}  // namespace
}  // namespace rutile::copy
