#include "transport/h2/message_reader.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "transport/h2/grpc_framing.h"

namespace rutile::transport {

namespace {

using google::protobuf::internal::WireFormatLite;

// How much of an oversized field is delivered. It is enough to identify the field.
constexpr std::size_t kHeadBytes = 64;
// An upper bound on the size of a field's tag and length.
constexpr std::size_t kMaxFieldHeaderBytes = 16;

Status TooLarge(std::size_t bytes, std::size_t limit) {
  return Status(Code::kResourceExhausted, "a message of " + std::to_string(bytes) +
                                              " bytes exceeds the limit of " +
                                              std::to_string(limit) + " bytes");
}

Status MalformedMessage() {
  return Status(Code::kInternal, "a large message is not a valid protobuf message");
}

// Returns the size of the field at the start of `bytes`, 0 if it is malformed, or nullopt if more
// bytes are needed to tell.
std::optional<std::size_t> MeasureField(std::string_view bytes) {
  const auto size = static_cast<int>(std::min(bytes.size(), kMaxFieldHeaderBytes));
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            size);
  const std::optional<std::size_t> unknown =
      bytes.size() < kMaxFieldHeaderBytes ? std::nullopt : std::optional<std::size_t>(0);
  const std::uint32_t tag = in.ReadTag();
  if (tag == 0) return unknown;
  std::uint64_t number = 0;
  const auto at = [&in] { return static_cast<std::size_t>(in.CurrentPosition()); };
  switch (WireFormatLite::GetTagWireType(tag)) {
    case WireFormatLite::WIRETYPE_VARINT:
      return in.ReadVarint64(&number) ? std::optional(at()) : unknown;
    case WireFormatLite::WIRETYPE_FIXED64: return at() + 8;
    case WireFormatLite::WIRETYPE_FIXED32: return at() + 4;
    case WireFormatLite::WIRETYPE_LENGTH_DELIMITED:
      if (!in.ReadVarint64(&number)) return unknown;
      // No message is that large, and this check keeps the sum from overflowing.
      if (number > UINT32_MAX) return 0;
      return at() + static_cast<std::size_t>(number);
    default: return 0;
  }
}

}  // namespace

void MessageReader::Receive(std::string_view data, Sink& sink) {
  if (failed_) return;
  if (!buffer_.empty() && want_ > buffer_.size() && data.size() > want_ - buffer_.size()) {
    // The bytes behind a message would make its buffer grow, which copies all of it.
    const std::size_t missing = want_ - buffer_.size();
    buffer_ += data.substr(0, missing);
    data.remove_prefix(missing);
    Continue(sink);
    if (failed_) return;
  }
  if (!buffer_.empty()) {
    buffer_ += data;
    if (buffer_.size() >= want_) Continue(sink);
    return;
  }
  while (Step(&data, sink)) {
  }
  if (!failed_) buffer_ = data;
  if (want_ > buffer_.size()) buffer_.reserve(want_);
}

void MessageReader::Continue(Sink& sink) {
  std::string received;
  received.swap(buffer_);
  const bool is_one_message = !in_message_ && want_ > kPrefixBytes && received.size() == want_;
  if (is_one_message && !failed_ && sink.CanReceive() && sink.TakeMessage(&received)) {
    want_ = 0;
    return;
  }
  std::string_view data = received;
  while (Step(&data, sink)) {
  }
  if (failed_) return;
  if (data.size() == received.size()) {
    buffer_ = std::move(received);
  } else {
    buffer_ = data;
  }
  if (want_ > buffer_.size()) buffer_.reserve(want_);
}

bool MessageReader::Step(std::string_view* data, Sink& sink) {
  want_ = 0;
  if (failed_ || !sink.CanReceive()) return false;
  if (!in_message_) return BeginMessage(data, sink);
  return inflater_ == nullptr ? ReadPart(data, sink) : Inflate(data, sink);
}

bool MessageReader::BeginMessage(std::string_view* data, Sink& sink) {
  if (data->size() < kPrefixBytes) {
    want_ = kPrefixBytes;
    return false;
  }
  const MessagePrefix prefix = DecodePrefix(*data);
  if (prefix.compressed || (part_bytes_ > 0 && prefix.size > part_bytes_)) {
    if (part_bytes_ == 0 && prefix.size > max_bytes_) {
      return Reject(TooLarge(prefix.size, max_bytes_), sink);
    }
    in_message_ = true;
    left_ = prefix.size;
    if (prefix.compressed) inflater_ = std::make_unique<Inflater>();
    data->remove_prefix(kPrefixBytes);
    return true;
  }
  if (prefix.size > max_bytes_) return Reject(TooLarge(prefix.size, max_bytes_), sink);
  if (data->size() - kPrefixBytes < prefix.size) {
    want_ = kPrefixBytes + prefix.size;
    return false;
  }
  const std::string_view message = data->substr(kPrefixBytes, prefix.size);
  data->remove_prefix(kPrefixBytes + prefix.size);
  sink.OnMessage(message);
  return true;
}

bool MessageReader::ReadPart(std::string_view* data, Sink& sink) {
  const std::size_t consumed = DeliverFields(data->substr(0, left_), sink);
  left_ -= consumed;
  data->remove_prefix(consumed);
  if (failed_ || !sink.CanReceive()) return false;
  if (left_ == 0) {
    in_message_ = false;
    sink.OnPartsEnd();
    return true;
  }
  // The whole message has arrived, but its last field is incomplete.
  if (consumed == 0 && data->size() >= left_) return Reject(MalformedMessage(), sink);
  return consumed > 0;
}

bool MessageReader::Inflate(std::string_view* data, Sink& sink) {
  const std::size_t before = inflated_.size();
  const Result<std::size_t> used = inflater_->Step(data->substr(0, left_), &inflated_);
  if (!used.ok()) return Reject(used.status(), sink);
  const std::size_t inflated = inflated_.size() - before;
  left_ -= used.value();
  data->remove_prefix(used.value());
  std::size_t consumed = 0;
  if (part_bytes_ > 0) {
    consumed = DeliverFields(inflated_, sink);
    inflated_.erase(0, consumed);
    if (failed_ || !sink.CanReceive()) return false;
  } else if (inflated_.size() > max_bytes_) {
    return Reject(TooLarge(inflated_.size(), max_bytes_), sink);
  }
  if (used.value() + inflated + consumed > 0) return true;
  return (left_ == 0 || inflater_->has_ended()) && FinishInflated(sink);
}

bool MessageReader::FinishInflated(Sink& sink) {
  const bool is_whole = left_ == 0 && inflater_->has_ended();
  if (!is_whole || (part_bytes_ > 0 && (!inflated_.empty() || skip_ > 0))) {
    return Reject(Status(Code::kInternal, "a compressed message is truncated or has trailing data"),
                  sink);
  }
  in_message_ = false;
  inflater_.reset();
  std::string message;
  message.swap(inflated_);
  if (part_bytes_ > 0) {
    sink.OnPartsEnd();
  } else {
    sink.OnMessage(message);
  }
  return true;
}

std::size_t MessageReader::DeliverFields(std::string_view bytes, Sink& sink) {
  const std::size_t skipped = std::min(skip_, bytes.size());
  skip_ -= skipped;
  if (skip_ > 0) return skipped;
  std::size_t end = skipped;  // The end of the complete fields.
  std::size_t large = 0;      // The size of the next field, if it is too large.
  while (end < bytes.size()) {
    const std::optional<std::size_t> size = MeasureField(bytes.substr(end));
    const std::size_t limit = inflater_ == nullptr ? left_ - end : SIZE_MAX;
    if (size && (*size == 0 || *size > limit)) {
      Reject(MalformedMessage(), sink);
      return 0;
    }
    if (size && *size > max_bytes_) large = *size;
    if (!size || large > 0) break;
    if (bytes.size() - end < *size) {
      if (inflater_ == nullptr && end == skipped) want_ = *size;
      break;
    }
    end += *size;
  }
  if (end > skipped) {
    sink.OnPart(bytes.substr(skipped, end - skipped));
    return end;
  }
  if (large == 0 || bytes.size() - end < std::min(large, kHeadBytes)) return end;
  const std::size_t here = std::min(large, bytes.size() - end);
  skip_ = large - here;
  sink.OnLargeField(bytes.substr(end, kHeadBytes), large);
  return end + here;
}

bool MessageReader::Reject(Status why, Sink& sink) {
  failed_ = true;
  buffer_.clear();
  sink.OnBadMessage(std::move(why));
  return false;
}

}  // namespace rutile::transport
