#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "transport/h2/inflater.h"

namespace rutile::transport {

// Makes messages out of the bytes that come on a stream of gRPC: each has a prefix of five bytes,
// and may be compressed. Keeps what is not whole yet.
class MessageReader {
 public:
  // Who gets what has been read.
  class Taker {
   public:
    virtual ~Taker() = default;
    // While false, nothing is handed out.
    virtual bool TakesMore() const = 0;
    virtual void OnMessage(std::string_view message) = 0;
    // What came is no message that could be taken. Nothing more can be read.
    virtual void OnBadMessage(Status why) = 0;

    // A large message in parts, where it may come so: whole fields of it, in their order, which
    // parse as a message that has only these,
    virtual void OnPart(std::string_view /*fields*/) {}
    // the beginning of a field that is too large to be taken, instead of it,
    virtual void OnLargeField(std::string_view /*head*/, std::size_t /*bytes*/) {}
    // and in the end this.
    virtual void OnPartsEnd() {}
  };

  // `max_bytes`: of a message; of one that comes in parts, of a field. Compressed ones are measured
  // as they are when unfolded.
  explicit MessageReader(std::size_t max_bytes = 0) : max_bytes_(max_bytes) {}

  // Messages of more than `bytes` come in parts, and so do those that are compressed.
  void TakeInParts(std::size_t bytes) { part_bytes_ = bytes; }

  void Receive(std::string_view data, Taker& taker);
  // The taker takes more again.
  void Continue(Taker& taker);
  // Received and not handed out.
  std::size_t kept_bytes() const { return kept_.size(); }
  // The memory of the buffers, including what is reserved for the rest of a message.
  std::size_t memory_bytes() const { return kept_.capacity() + unfolded_.capacity(); }

 private:
  // Each does one step, and takes what it has used off `data`. False when there is none to do.
  bool Step(std::string_view* data, Taker& taker);
  bool BeginMessage(std::string_view* data, Taker& taker);
  bool TakePart(std::string_view* data, Taker& taker);
  bool Unfold(std::string_view* data, Taker& taker);
  bool EndUnfolded(Taker& taker);
  // Hands out the whole fields that `bytes` begins with; returns how many bytes that were.
  std::size_t TakeFields(std::string_view bytes, Taker& taker);
  bool Refuse(Status why, Taker& taker);

  std::size_t max_bytes_;
  std::size_t part_bytes_ = 0;  // 0: all messages are handed out whole.
  std::string kept_;            // Received and not handed out.
  std::size_t want_ = 0;        // With less than this in kept_ there is nothing to do.
  bool refused_ = false;
  // Of a message that is being taken apart or unfolded.
  bool inside_ = false;
  std::size_t left_ = 0;  // Of its bytes, as they come.
  std::size_t skip_ = 0;  // Of a field that is too large.
  std::unique_ptr<Inflater> inflater_;
  std::string unfolded_;
};

}  // namespace rutile::transport
