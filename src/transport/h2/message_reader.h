#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "transport/h2/inflater.h"

namespace rutile::transport {

// Parses the bytes of a gRPC stream into messages. Each has a five-byte prefix and may be
// compressed. It buffers incomplete input, and can deliver a large message in parts that end at
// protobuf field boundaries.
//
// Not thread-safe: owned by H2Stream and used on its event loop.
class MessageReader {
 public:
  // Receives the parsed messages.
  class Sink {
   public:
    virtual ~Sink() = default;
    // Nothing is delivered while this returns false.
    virtual bool CanReceive() const = 0;
    virtual void OnMessage(std::string_view message) = 0;
    // Offers the buffer of a message that has arrived in pieces, which includes its prefix. If the
    // sink returns true, it has taken the buffer, and OnMessage() is not called.
    virtual bool TakeMessage(std::string* /*framed*/) { return false; }
    // Reports a malformed or oversized message. Nothing more is delivered afterwards.
    virtual void OnBadMessage(Status why) = 0;

    // Receives the next complete fields of a message that is delivered in parts. They parse as a
    // message with only those fields.
    virtual void OnPart(std::string_view /*fields*/) {}
    // Replaces OnPart() for a field that exceeds the size limit. It receives the field's first
    // bytes and its size.
    virtual void OnLargeField(std::string_view /*head*/, std::size_t /*bytes*/) {}
    // Marks the end of a message that was delivered in parts.
    virtual void OnPartsEnd() {}
  };

  // `max_bytes` limits the size of a message, or of one field if the message is delivered in parts.
  // It applies after decompression.
  explicit MessageReader(std::size_t max_bytes = 0) : max_bytes_(max_bytes) {}

  // Delivers messages in parts if they are compressed or larger than `bytes`.
  void EnablePartialDelivery(std::size_t bytes) { part_bytes_ = bytes; }

  // Parses `data` and delivers as much as the sink accepts. The rest is buffered.
  void Receive(std::string_view data, Sink& sink);
  // Resumes delivery from the buffer once the sink can receive again.
  void Continue(Sink& sink);
  // Returns the number of bytes that were received but not delivered.
  std::size_t buffered_bytes() const { return buffer_.size(); }
  // Returns whether a message has been received only in part.
  bool is_within_message() const { return in_message_ || !buffer_.empty(); }
  // Returns the memory of the buffers, including what is reserved for the rest of a message.
  std::size_t memory_bytes() const { return buffer_.capacity() + inflated_.capacity(); }

 private:
  // Each of these performs one step and removes the bytes that it consumed from `data`. It returns
  // false if it cannot make progress.
  bool Step(std::string_view* data, Sink& sink);
  bool BeginMessage(std::string_view* data, Sink& sink);
  bool ReadPart(std::string_view* data, Sink& sink);
  bool Inflate(std::string_view* data, Sink& sink);
  bool FinishInflated(Sink& sink);
  // Delivers the complete fields at the start of `bytes`, and returns the number of bytes consumed.
  std::size_t DeliverFields(std::string_view bytes, Sink& sink);
  bool Reject(Status why, Sink& sink);

  std::size_t max_bytes_;
  std::size_t part_bytes_ = 0;  // Zero means that all messages are delivered whole.
  std::string buffer_;          // The bytes that were received but not delivered.
  std::size_t want_ = 0;        // Parsing cannot continue until buffer_ has this many bytes.
  bool failed_ = false;
  // The remaining fields describe a message that is being delivered in parts or decompressed.
  bool in_message_ = false;
  std::size_t left_ = 0;  // Its remaining bytes on the wire.
  std::size_t skip_ = 0;  // The remaining bytes of an oversized field.
  std::unique_ptr<Inflater> inflater_;
  std::string inflated_;
};

}  // namespace rutile::transport
