#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"
#include "transport/caller.h"

namespace rutile::transport {

class ByteChain;

using Message = google::protobuf::MessageLite;

// The sending side of a stream, on both servers and clients.
//
// Thread-safe. After the stream has ended, all methods do nothing.
class StreamSender {
 public:
  virtual ~StreamSender() = default;
  // Serializes and queues `message`, and starts writing if no write is in progress. It never
  // blocks. Returns the number of bytes that are now queued or being written. If that exceeds the
  // stream's limit, the stream fails with kResourceExhausted. A message may have any size if the
  // queue is empty.
  virtual std::size_t Send(const Message& message) = 0;
  // Like Send(), for a serialized message of the type of `prototype`. It leaves `encoded` empty.
  // The default, which is for test doubles, parses the message and calls Send().
  virtual std::size_t SendEncoded(const Message& prototype, ByteChain* encoded);
  // Ends the stream after everything queued has been written. On a server, `status` is sent to the
  // client. On a client, OK half-closes the stream, and any other status cancels it immediately.
  // Only the first call has an effect.
  virtual void Finish(Status status) = 0;
  // On a server, acts like Finish(), but resets the stream and discards its output if the client
  // has not read everything after `grace`.
  virtual void FinishWithin(const Status& status, Duration /*grace*/) { Finish(status); }
  // Returns whether output is known to be unwritten. StreamHandler::OnDrained() follows if so.
  virtual bool has_queued_output() const { return false; }
  // On a server, returns the request header `features`, or an empty string.
  virtual std::string_view features() const { return {}; }
  // On a server, schedules another call of PartialMessageHandler::ProcessPending(), so that reading
  // can resume. On a client, resumes reading after StreamHandler::wants_input() has paused it.
  virtual void RequestResume() {}
  // On a server, returns the identity of the client. It is null if permissions are not checked.
  virtual std::shared_ptr<const Caller> caller() const { return nullptr; }
};

// An optional interface of a server's stream handler. It receives large messages in parts, so that
// no such message is held in memory whole, and applies its own backpressure. Its methods are called
// under the same rules as StreamHandler::OnMessage().
class PartialMessageHandler {
 public:
  virtual ~PartialMessageHandler() = default;
  // Receives the next complete fields of a message, as a message of the same type with only those
  // fields.
  virtual void OnPart(const Message& part) = 0;
  // Replaces OnPart() for a field that exceeds the size limit. It receives the field's first
  // encoded bytes and its size.
  virtual void OnLargeField(std::string_view head, std::size_t bytes) = 0;
  // Marks the end of the message.
  virtual void OnPartsEnd() = 0;
  // Continues any deferred work, and returns whether the handler is ready for more input. If not,
  // reading pauses. It is called again when all output has been written, and after
  // StreamSender::RequestResume().
  virtual bool ProcessPending() = 0;
  // If this returns true for a whole message of `bytes`, it goes to OnKeptMessage() instead of
  // OnMessage(). The handler may then use it for as long as it likes, on any thread.
  virtual bool WantsToKeep(std::size_t /*bytes*/) const { return false; }
  virtual void OnKeptMessage(const std::shared_ptr<const Message>& /*message*/) {}
};

// Receives the events of a stream. The transport owns the handler and destroys it after OnClosed().
//
// OnMessage() and OnHalfClosed() are called sequentially, in wire order. OnDrained() may run
// concurrently with them on another thread. OnClosed() is called last, exactly once. None of them
// may block, because they run on threads that all connections share.
class StreamHandler {
 public:
  virtual ~StreamHandler() = default;
  // `message` has the type that was registered for the stream, and is valid only during the call.
  // The next message is read after this returns, and not while the send queue is long.
  virtual void OnMessage(const Message& message) = 0;
  // On a client, this is checked after each message. If it is false, reading pauses until
  // StreamSender::RequestResume(). Messages that are still unread when the stream ends may be lost.
  virtual bool wants_input() const { return true; }
  // Reports that all queued output has been written. This is the time to send what has accumulated.
  virtual void OnDrained() {}
  // On a client, reports an increase of the channel's transfer_time().
  virtual void OnTransfer(Duration /*time*/) {}
  // On a server, reports that the client has finished sending, or that no more of its input can be
  // read. The client is still receiving, so the handler should finish once it has responded to the
  // requests in progress. It is not called if the client disconnects, and may be called after
  // Finish().
  virtual void OnHalfClosed() {}
  // Reports that the stream has ended. On a client, `status` is the server's status, or the reason
  // why there is none.
  virtual void OnClosed(const Status& status) = 0;
  // If this returns null, messages arrive whole, up to a size limit, and are read as fast as the
  // client consumes responses.
  virtual PartialMessageHandler* partial_handler() { return nullptr; }
};

// A StreamHandler that receives its messages with their concrete type.
template <class Received>
class TypedStreamHandler : public StreamHandler {
 public:
  void OnMessage(const Message& message) final { OnTyped(static_cast<const Received&>(message)); }

 protected:
  virtual void OnTyped(const Received& message) = 0;
};

// Creates the handler of a new stream. `peer` is the remote address, for logs.
using StreamFactory = std::function<std::unique_ptr<StreamHandler>(
    const std::string& peer, std::shared_ptr<StreamSender> sender)>;

}  // namespace rutile::transport
