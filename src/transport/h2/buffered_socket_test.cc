#include "transport/h2/buffered_socket.h"

#include <gtest/gtest.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <array>

namespace rutile::transport {
namespace {

// Two sockets that are connected to each other.
class BufferedSocketTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::array<int, 2> fds = {};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds.data()), 0);
    socket_.Open(fds[0], false);
    peer_.Open(fds[1], true);
  }

  void PeerSends(std::string_view bytes) {
    peer_.output()->Append(bytes);
    ASSERT_TRUE(peer_.Write().ok());
  }

  // Returns everything that has reached the peer.
  std::string PeerReceives() {
    std::array<char, 4096> buffer = {};
    std::string all;
    while (true) {
      const std::string_view bytes = peer_.Read(buffer).value().bytes;
      if (bytes.empty()) return all;
      all += bytes;
    }
  }

  BufferedSocket socket_;
  BufferedSocket peer_;
  std::array<char, 4> buffer_ = {};
};

TEST_F(BufferedSocketTest, ConnectingEndsWhenTheSocketBecomesWritable) {
  ASSERT_TRUE(socket_.CheckConnect(EPOLLIN).ok());
  EXPECT_FALSE(socket_.is_connected());
  ASSERT_TRUE(socket_.CheckConnect(EPOLLOUT).ok());
  EXPECT_TRUE(socket_.is_connected());
}

TEST_F(BufferedSocketTest, OnlyAReadThatFillsTheBufferNeedsAnother) {
  PeerSends("abcdef");
  EXPECT_FALSE(socket_.OnEvents(EPOLLOUT));
  EXPECT_TRUE(socket_.OnEvents(EPOLLIN));
  BufferedSocket::Received received = socket_.Read(buffer_).value();
  EXPECT_EQ(received.bytes, "abcd");
  EXPECT_TRUE(received.has_more);
  received = socket_.Read(buffer_).value();
  EXPECT_EQ(received.bytes, "ef");
  EXPECT_FALSE(received.has_more);
  received = socket_.Read(buffer_).value();
  EXPECT_TRUE(received.bytes.empty());
  EXPECT_FALSE(received.has_more);
}

TEST_F(BufferedSocketTest, AfterAHangUpItReadsOnToTheEnd) {
  PeerSends("ab");
  peer_.Close();
  EXPECT_TRUE(socket_.OnEvents(EPOLLRDHUP));
  const BufferedSocket::Received received = socket_.Read(buffer_).value();
  EXPECT_EQ(received.bytes, "ab");
  EXPECT_TRUE(received.has_more);
  EXPECT_EQ(socket_.Read(buffer_).status().code(), Code::kUnavailable);
}

TEST_F(BufferedSocketTest, AFullSocketKeepsTheRestInOrderUntilItIsWritableAgain) {
  const int kernel_buffer_bytes = 4096;
  ASSERT_EQ(::setsockopt(socket_.fd(), SOL_SOCKET, SO_SNDBUF, &kernel_buffer_bytes, sizeof(int)),
            0);
  std::string sent;
  for (int i = 0; i < 50'000; ++i) sent += std::to_string(i);
  for (std::size_t offset = 0; offset < sent.size(); offset += 5000) {
    ByteChain(sent.substr(offset, 5000)).MoveTo(socket_.output());
  }
  std::string received;
  int stalls = 0;
  while (!socket_.output()->empty()) {
    socket_.ShrinkOutput();
    socket_.OnEvents(EPOLLOUT);
    while (socket_.is_writable() && !socket_.output()->empty()) ASSERT_TRUE(socket_.Write().ok());
    if (!socket_.is_writable()) ++stalls;
    received += PeerReceives();
  }
  EXPECT_GT(stalls, 0);
  EXPECT_EQ(received, sent);
  socket_.ShrinkOutput();
  EXPECT_LT(socket_.output()->Tail()->capacity(), 100u);
}

TEST_F(BufferedSocketTest, WritingToAClosedPeerIsAnErrorAndNoSignal) {
  peer_.Close();
  socket_.output()->Append("a");
  EXPECT_EQ(socket_.Write().code(), Code::kUnavailable);
}

TEST_F(BufferedSocketTest, AReleasedDescriptorStaysOpen) {
  BufferedSocket next_owner;
  next_owner.Open(socket_.Release(), true);
  socket_.Close();
  PeerSends("ab");
  EXPECT_EQ(next_owner.Read(buffer_).value().bytes, "ab");
}

}  // namespace
}  // namespace rutile::transport
