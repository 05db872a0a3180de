#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/quota.h"
#include "base/task.h"
#include "env/posix/event_loop.h"
#include "transport/h2/accepted_socket.h"
#include "transport/http/http1_codec.h"

namespace rutile::rpc {

// Serves one HTTP/1 request on a socket, and then closes it.
//
// Every response says "Connection: close", so there are no idle connections, and a client that
// pipelined further requests sends them again. Input after the request is read and discarded:
// closing a socket with unread input resets it, which could destroy the response.
//
// It can be constructed and destroyed on any thread. All other calls are for the loop's owner.
class Http1Connection final : public posix::EventLoop::Watcher,
                              public std::enable_shared_from_this<Http1Connection> {
 public:
  struct Callbacks {
    // Receives the request. Respond must follow, unless the server stops.
    std::function<void(HttpRequest)> on_request = {};
    std::function<void()> on_closed = {};
    Http1Parser::AdmitLargeBody admit_large_body = {};
  };

  // `reservation` is released with the connection, and may be null.
  Http1Connection(posix::EventLoop& loop, const HttpLimits& limits,
                  transport::AcceptedSocket socket, std::shared_ptr<void> reservation);
  ~Http1Connection() override;
  Http1Connection(const Http1Connection&) = delete;
  Http1Connection& operator=(const Http1Connection&) = delete;

  void Start(Callbacks callbacks);
  // Sends the response. `charge` is held until it has been written.
  void Respond(const HttpResponse& response, QuotaCharge charge = {});
  void Close();
  bool is_waiting_for_handler() const { return state_ == State::kHandling; }

 private:
  enum class State : std::uint8_t { kReading, kHandling, kWriting, kDraining, kClosed };

  void OnEvents(std::uint32_t events) override;
  void OnShutdown() override;

  void Read();
  // Decrypts bytes from the socket if necessary, and parses them.
  void Receive(std::string_view bytes);
  void Parse(std::string_view bytes);
  // Appends `bytes` to the output, encrypted if necessary.
  void Queue(std::string_view bytes);
  void Write();
  // Fills in the address and the certificate of the client.
  void DescribeClient(HttpRequest* request) const;
  // Enters `state`, and times the client out if it makes no progress there for `timeout`.
  void EnterStateWithTimeout(State state, Duration timeout);

  posix::EventLoop& loop_;
  const HttpLimits limits_;
  transport::AcceptedSocket socket_;
  const std::shared_ptr<void> reservation_;
  Callbacks callbacks_;
  posix::EventLoop::WatchId watch_ = 0;
  // The state only moves forward.
  State state_ = State::kReading;
  Http1Parser parser_;
  bool is_head_ = false;  // The request's method is HEAD.
  bool input_ended_ = false;
  // The number of bytes of socket_.unsent that have been written.
  std::size_t written_ = 0;
  std::size_t progress_bytes_ = 0;  // The bytes transferred since the timeout last started.
  QuotaCharge charge_;
};

}  // namespace rutile::rpc
