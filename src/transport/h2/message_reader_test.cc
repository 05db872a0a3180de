#include "transport/h2/message_reader.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zlib.h>

#include <string>
#include <utility>
#include <vector>

#include "proto/tikvpb.pb.h"
#include "transport/h2/grpc_framing.h"

namespace rutile::transport {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using tikvpb::BatchCommandsRequest;

constexpr std::size_t kMost = 10'000;

// Notes what it is given, and can stop taking in the middle.
struct Notes final : MessageReader::Taker {
  bool TakesMore() const override { return room > 0; }
  void OnMessage(std::string_view message) override {
    messages.emplace_back(message);
    --room;
  }
  void OnBadMessage(Status why) override { refused = std::move(why); }
  void OnPart(std::string_view fields) override {
    ASSERT_TRUE(parts.MergeFromString(std::string(fields)));
    --room;
  }
  void OnLargeField(std::string_view head, std::size_t bytes) override {
    large.emplace_back(head.substr(0, 1), bytes);
    --room;
  }
  void OnPartsEnd() override {
    messages.push_back(parts.SerializeAsString());
    parts.Clear();
    --room;
  }

  int room = 1 << 20;
  std::vector<std::string> messages = {};
  BatchCommandsRequest parts = {};
  std::vector<std::pair<std::string, std::size_t>> large = {};
  Status refused = {};
};

std::string Gzip(const std::string& text) {
  z_stream z = {};
  EXPECT_EQ(deflateInit2(&z, 6, Z_DEFLATED, MAX_WBITS + 16, 8, Z_DEFAULT_STRATEGY), Z_OK);
  std::string input = text;
  std::string out(deflateBound(&z, text.size()) + 32, '\0');
  z.next_in = reinterpret_cast<Bytef*>(input.data());
  z.avail_in = static_cast<uInt>(input.size());
  z.next_out = reinterpret_cast<Bytef*>(out.data());
  z.avail_out = static_cast<uInt>(out.size());
  EXPECT_EQ(deflate(&z, Z_FINISH), Z_STREAM_END);
  out.resize(z.total_out);
  deflateEnd(&z);
  return out;
}

std::string Framed(const std::string& message, bool compressed = false) {
  std::string framed;
  AppendFramed(compressed ? Gzip(message) : message, &framed);
  if (compressed) framed[0] = 1;
  return framed;
}

// Puts of values of so many bytes.
std::string Batch(const std::vector<std::size_t>& value_bytes) {
  BatchCommandsRequest batch;
  for (const std::size_t bytes : value_bytes) {
    batch.add_requests()->mutable_rawput()->set_value(std::string(bytes, 'v'));
    batch.add_request_ids(300 + static_cast<std::uint64_t>(batch.request_ids_size()));
  }
  return batch.SerializeAsString();
}

// Gives `bytes` in pieces of `piece`.
void Feed(MessageReader& reader, Notes& notes, std::string_view bytes, std::size_t piece) {
  while (!bytes.empty()) {
    reader.Receive(bytes.substr(0, piece), notes);
    bytes.remove_prefix(std::min(piece, bytes.size()));
  }
}

TEST(MessageReader, PiecesOfAnySizeMakeTheSameMessages) {
  const std::vector<std::string> sent = {"", "a", std::string(kMost, 'b'), Batch({1, 2000, 30})};
  std::string bytes;
  for (const std::string& message : sent) bytes += Framed(message) + Framed(message, true);
  for (const std::size_t piece : {1u, 7u, 1000u, 1u << 20}) {
    MessageReader reader(kMost);
    Notes notes;
    Feed(reader, notes, bytes, piece);
    EXPECT_TRUE(notes.refused.ok()) << notes.refused.ToString();
    ASSERT_EQ(notes.messages.size(), 2 * sent.size()) << piece;
    for (std::size_t i = 0; i < notes.messages.size(); ++i) {
      EXPECT_EQ(notes.messages[i], sent[i / 2]) << i << " by " << piece;
    }
  }
}

TEST(MessageReader, LargeMessagesComeInPartsHoweverLargeTheyAre) {
  const std::string large = Batch(std::vector<std::size_t>(50, 9'000));
  const std::string small = Batch({5});
  for (const bool compressed : {false, true}) {
    const std::string bytes = Framed(large, compressed) + Framed(small, compressed);
    for (const std::size_t piece : {1u, 777u, 20'000u, 1u << 20}) {
      MessageReader reader(kMost);
      reader.TakeInParts(kMost);
      Notes notes;
      Feed(reader, notes, bytes, piece);
      EXPECT_TRUE(notes.refused.ok()) << notes.refused.ToString();
      EXPECT_THAT(notes.messages, ElementsAre(large, small)) << compressed << " by " << piece;
    }
  }
}

TEST(MessageReader, AFieldAboveTheLimitIsLeftOutAndTheOthersCome) {
  const std::string bytes = Framed(Batch({100, kMost + 1, 9'000}));
  for (const bool compressed : {false, true}) {
    const std::string sent = compressed ? Framed(Batch({100, kMost + 1, 9'000}), true) : bytes;
    for (const std::size_t piece : {1u, 777u, 1u << 20}) {
      MessageReader reader(kMost);
      reader.TakeInParts(kMost);
      Notes notes;
      Feed(reader, notes, sent, piece);
      EXPECT_TRUE(notes.refused.ok()) << notes.refused.ToString();
      ASSERT_EQ(notes.large.size(), 1u);
      EXPECT_EQ(notes.large[0].first, "\x0a");
      EXPECT_GT(notes.large[0].second, kMost);
      ASSERT_EQ(notes.messages.size(), 1u);
      BatchCommandsRequest rest;
      ASSERT_TRUE(rest.ParseFromString(notes.messages[0]));
      EXPECT_EQ(rest.requests_size(), 2);
      EXPECT_EQ(rest.request_ids_size(), 3);
    }
  }
}

TEST(MessageReader, NothingIsHandedOutWhileNothingIsTaken) {
  for (const bool compressed : {false, true}) {
    const std::string large = Batch(std::vector<std::size_t>(9, 9'000));
    const std::string bytes = Framed(large, compressed) + Framed(Batch({5}), compressed);
    MessageReader reader(kMost);
    reader.TakeInParts(kMost);
    Notes notes;
    notes.room = 0;
    Feed(reader, notes, bytes, 5'000);
    EXPECT_THAT(notes.messages, IsEmpty());
    EXPECT_EQ(notes.parts.requests_size(), 0);
    // One thing at a time.
    for (int i = 0; i < 100 && notes.messages.size() < 2; ++i) {
      notes.room = 1;
      reader.Continue(notes);
      EXPECT_EQ(notes.room, 0);
    }
    EXPECT_THAT(notes.messages, ElementsAre(large, Batch({5}))) << compressed;
  }
}

TEST(MessageReader, WhatUnfoldsToMoreThanTheLimitIsRefused) {
  MessageReader reader(kMost);
  Notes notes;
  Feed(reader, notes, Framed(std::string(50'000'000, 'x'), true), 100);
  EXPECT_EQ(notes.refused.code(), Code::kResourceExhausted) << notes.refused.ToString();
  EXPECT_THAT(notes.messages, IsEmpty());
}

TEST(MessageReader, NonsenseIsRefusedWithWhatItIs) {
  const auto refusal = [](std::string bytes, bool parts) {
    MessageReader reader(kMost);
    if (parts) reader.TakeInParts(100);
    Notes notes;
    Feed(reader, notes, bytes, 333);
    EXPECT_THAT(notes.messages, IsEmpty());
    return notes.refused;
  };
  std::string plain = Framed("no gzip at all");
  plain[0] = 1;
  EXPECT_EQ(refusal(plain, false).code(), Code::kInternal);
  // A compressed message that ends before it is over, and one with something behind it.
  const std::string gzip = Gzip(Batch({5'000}));
  for (const std::string& body : {gzip.substr(0, gzip.size() - 9), gzip + "more"}) {
    std::string framed;
    AppendFramed(body, &framed);
    framed[0] = 1;
    EXPECT_EQ(refusal(framed, false).code(), Code::kInternal);
    EXPECT_EQ(refusal(framed, true).code(), Code::kInternal);
  }
  // Fields that are longer than their message, or of a kind that there is not.
  EXPECT_EQ(refusal(Framed("\x0a\xff\x7f" + std::string(1000, 'v')), true).code(), Code::kInternal);
  EXPECT_EQ(refusal(Framed(std::string(1000, '\x0f')), true).code(), Code::kInternal);
  EXPECT_THAT(refusal(Framed(std::string(kMost + 1, 'x')), false).ToString(), HasSubstr("10001"));
}

}  // namespace
}  // namespace rutile::transport
