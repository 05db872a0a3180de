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

constexpr std::size_t kMaxBytes = 10'000;

// Records what it receives. Each delivery uses one credit, and it pauses when none is left.
struct RecordingSink final : MessageReader::Sink {
  bool CanReceive() const override { return credits > 0; }
  void OnMessage(std::string_view message) override {
    messages.emplace_back(message);
    --credits;
  }
  void OnBadMessage(Status why) override { refused = std::move(why); }
  void OnPart(std::string_view fields) override {
    ASSERT_TRUE(parts.MergeFromString(std::string(fields)));
    --credits;
  }
  void OnLargeField(std::string_view head, std::size_t bytes) override {
    large.emplace_back(head.substr(0, 1), bytes);
    --credits;
  }
  void OnPartsEnd() override {
    messages.push_back(parts.SerializeAsString());
    parts.Clear();
    --credits;
  }

  int credits = 1 << 20;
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

// Returns a serialized batch of puts whose values have the given sizes.
std::string Batch(const std::vector<std::size_t>& value_bytes) {
  BatchCommandsRequest batch;
  for (const std::size_t bytes : value_bytes) {
    batch.add_requests()->mutable_rawput()->set_value(std::string(bytes, 'v'));
    batch.add_request_ids(300 + static_cast<std::uint64_t>(batch.request_ids_size()));
  }
  return batch.SerializeAsString();
}

// Feeds `bytes` to the reader in pieces of `piece` bytes.
void Feed(MessageReader& reader, RecordingSink& sink, std::string_view bytes, std::size_t piece) {
  while (!bytes.empty()) {
    reader.Receive(bytes.substr(0, piece), sink);
    bytes.remove_prefix(std::min(piece, bytes.size()));
  }
}

TEST(MessageReader, PiecesOfAnySizeMakeTheSameMessages) {
  const std::vector<std::string> sent = {"", "a", std::string(kMaxBytes, 'b'),
                                         Batch({1, 2000, 30})};
  std::string bytes;
  for (const std::string& message : sent) bytes += Framed(message) + Framed(message, true);
  for (const std::size_t piece : {1u, 7u, 1000u, 1u << 20}) {
    MessageReader reader(kMaxBytes);
    RecordingSink sink;
    Feed(reader, sink, bytes, piece);
    EXPECT_TRUE(sink.refused.ok()) << sink.refused.ToString();
    ASSERT_EQ(sink.messages.size(), 2 * sent.size()) << piece;
    for (std::size_t i = 0; i < sink.messages.size(); ++i) {
      EXPECT_EQ(sink.messages[i], sent[i / 2]) << i << " by " << piece;
    }
  }
}

TEST(MessageReader, MessagesAboveTheLimitAreDeliveredInParts) {
  const std::string large = Batch(std::vector<std::size_t>(50, 9'000));
  const std::string small = Batch({5});
  for (const bool compressed : {false, true}) {
    const std::string bytes = Framed(large, compressed) + Framed(small, compressed);
    for (const std::size_t piece : {1u, 777u, 20'000u, 1u << 20}) {
      MessageReader reader(kMaxBytes);
      reader.EnablePartialDelivery(kMaxBytes);
      RecordingSink sink;
      Feed(reader, sink, bytes, piece);
      EXPECT_TRUE(sink.refused.ok()) << sink.refused.ToString();
      EXPECT_THAT(sink.messages, ElementsAre(large, small)) << compressed << " by " << piece;
    }
  }
}

TEST(MessageReader, AnOversizedFieldIsSkippedAndTheOthersAreDelivered) {
  const std::string bytes = Framed(Batch({100, kMaxBytes + 1, 9'000}));
  for (const bool compressed : {false, true}) {
    const std::string sent = compressed ? Framed(Batch({100, kMaxBytes + 1, 9'000}), true) : bytes;
    for (const std::size_t piece : {1u, 777u, 1u << 20}) {
      MessageReader reader(kMaxBytes);
      reader.EnablePartialDelivery(kMaxBytes);
      RecordingSink sink;
      Feed(reader, sink, sent, piece);
      EXPECT_TRUE(sink.refused.ok()) << sink.refused.ToString();
      ASSERT_EQ(sink.large.size(), 1u);
      EXPECT_EQ(sink.large[0].first, "\x0a");
      EXPECT_GT(sink.large[0].second, kMaxBytes);
      ASSERT_EQ(sink.messages.size(), 1u);
      BatchCommandsRequest rest;
      ASSERT_TRUE(rest.ParseFromString(sink.messages[0]));
      EXPECT_EQ(rest.requests_size(), 2);
      EXPECT_EQ(rest.request_ids_size(), 3);
    }
  }
}

TEST(MessageReader, NothingIsDeliveredWhileTheSinkIsPaused) {
  for (const bool compressed : {false, true}) {
    const std::string large = Batch(std::vector<std::size_t>(9, 9'000));
    const std::string bytes = Framed(large, compressed) + Framed(Batch({5}), compressed);
    MessageReader reader(kMaxBytes);
    reader.EnablePartialDelivery(kMaxBytes);
    RecordingSink sink;
    sink.credits = 0;
    Feed(reader, sink, bytes, 5'000);
    EXPECT_THAT(sink.messages, IsEmpty());
    EXPECT_EQ(sink.parts.requests_size(), 0);
    // Allow one delivery at a time.
    for (int i = 0; i < 100 && sink.messages.size() < 2; ++i) {
      sink.credits = 1;
      reader.Continue(sink);
      EXPECT_EQ(sink.credits, 0);
    }
    EXPECT_THAT(sink.messages, ElementsAre(large, Batch({5}))) << compressed;
  }
}

TEST(MessageReader, AMessageThatInflatesBeyondTheLimitIsRejected) {
  MessageReader reader(kMaxBytes);
  RecordingSink sink;
  Feed(reader, sink, Framed(std::string(50'000'000, 'x'), true), 100);
  EXPECT_EQ(sink.refused.code(), Code::kResourceExhausted) << sink.refused.ToString();
  EXPECT_THAT(sink.messages, IsEmpty());
}

TEST(MessageReader, MalformedInputIsRejectedWithAReason) {
  const auto refusal = [](std::string bytes, bool parts) {
    MessageReader reader(kMaxBytes);
    if (parts) reader.EnablePartialDelivery(100);
    RecordingSink sink;
    Feed(reader, sink, bytes, 333);
    EXPECT_THAT(sink.messages, IsEmpty());
    return sink.refused;
  };
  std::string plain = Framed("no gzip at all");
  plain[0] = 1;
  EXPECT_EQ(refusal(plain, false).code(), Code::kInternal);
  // These are a truncated compressed message and one with trailing data.
  const std::string gzip = Gzip(Batch({5'000}));
  for (const std::string& body : {gzip.substr(0, gzip.size() - 9), gzip + "more"}) {
    std::string framed;
    AppendFramed(body, &framed);
    framed[0] = 1;
    EXPECT_EQ(refusal(framed, false).code(), Code::kInternal);
    EXPECT_EQ(refusal(framed, true).code(), Code::kInternal);
  }
  // These are a field that is longer than its message and one with an invalid wire type.
  EXPECT_EQ(refusal(Framed("\x0a\xff\x7f" + std::string(1000, 'v')), true).code(), Code::kInternal);
  EXPECT_EQ(refusal(Framed(std::string(1000, '\x0f')), true).code(), Code::kInternal);
  EXPECT_THAT(refusal(Framed(std::string(kMaxBytes + 1, 'x')), false).ToString(),
              HasSubstr("10001"));
}

}  // namespace
}  // namespace rutile::transport
