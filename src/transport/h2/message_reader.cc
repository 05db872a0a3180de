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

// Of a field that is too large: enough to see what it is.
constexpr std::size_t kHeadBytes = 64;
// A tag, and the length after it.
constexpr std::size_t kMostPrefixBytes = 16;

Status TooLarge(std::size_t bytes, std::size_t most) {
  return Status(Code::kResourceExhausted, "a message of " + std::to_string(bytes) +
                                              " bytes is larger than the " + std::to_string(most) +
                                              " that are taken");
}

Status NoMessage() {
  return Status(Code::kInternal, "a large message is not what protocol buffers make");
}

// How many bytes the field takes that `bytes` begin with. Nothing when that cannot be seen yet; 0
// when it is none.
std::optional<std::size_t> MeasureField(std::string_view bytes) {
  const auto size = static_cast<int>(std::min(bytes.size(), kMostPrefixBytes));
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            size);
  const std::optional<std::size_t> unknown =
      bytes.size() < kMostPrefixBytes ? std::nullopt : std::optional<std::size_t>(0);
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
      // No message is as large as that; the sum stays a number.
      if (number > UINT32_MAX) return 0;
      return at() + static_cast<std::size_t>(number);
    default: return 0;
  }
}

}  // namespace

void MessageReader::Receive(std::string_view data, Taker& taker) {
  if (refused_) return;
  if (!kept_.empty()) {
    kept_ += data;
    if (kept_.size() >= want_) Continue(taker);
    return;
  }
  while (Step(&data, taker)) {
  }
  if (!refused_) kept_ = data;
  if (want_ > kept_.size()) kept_.reserve(want_);
}

void MessageReader::Continue(Taker& taker) {
  std::string received;
  received.swap(kept_);
  std::string_view data = received;
  while (Step(&data, taker)) {
  }
  if (refused_) return;
  if (data.size() == received.size()) {
    kept_ = std::move(received);
  } else {
    kept_ = data;
  }
  if (want_ > kept_.size()) kept_.reserve(want_);
}

bool MessageReader::Step(std::string_view* data, Taker& taker) {
  want_ = 0;
  if (refused_ || !taker.TakesMore()) return false;
  if (!inside_) return BeginMessage(data, taker);
  return inflater_ == nullptr ? TakePart(data, taker) : Unfold(data, taker);
}

bool MessageReader::BeginMessage(std::string_view* data, Taker& taker) {
  if (data->size() < kPrefixBytes) {
    want_ = kPrefixBytes;
    return false;
  }
  const MessagePrefix prefix = DecodePrefix(*data);
  if (prefix.compressed || (part_bytes_ > 0 && prefix.size > part_bytes_)) {
    if (part_bytes_ == 0 && prefix.size > max_bytes_) {
      return Refuse(TooLarge(prefix.size, max_bytes_), taker);
    }
    inside_ = true;
    left_ = prefix.size;
    if (prefix.compressed) inflater_ = std::make_unique<Inflater>();
    data->remove_prefix(kPrefixBytes);
    return true;
  }
  if (prefix.size > max_bytes_) return Refuse(TooLarge(prefix.size, max_bytes_), taker);
  if (data->size() - kPrefixBytes < prefix.size) {
    want_ = kPrefixBytes + prefix.size;
    return false;
  }
  const std::string_view message = data->substr(kPrefixBytes, prefix.size);
  data->remove_prefix(kPrefixBytes + prefix.size);
  taker.OnMessage(message);
  return true;
}

bool MessageReader::TakePart(std::string_view* data, Taker& taker) {
  const std::size_t taken = TakeFields(data->substr(0, left_), taker);
  left_ -= taken;
  data->remove_prefix(taken);
  if (refused_ || !taker.TakesMore()) return false;
  if (left_ == 0) {
    inside_ = false;
    taker.OnPartsEnd();
    return true;
  }
  // All of it is here, and the last field is not whole.
  if (taken == 0 && data->size() >= left_) return Refuse(NoMessage(), taker);
  return taken > 0;
}

bool MessageReader::Unfold(std::string_view* data, Taker& taker) {
  const std::size_t before = unfolded_.size();
  const Result<std::size_t> used = inflater_->Step(data->substr(0, left_), &unfolded_);
  if (!used.ok()) return Refuse(used.status(), taker);
  const std::size_t unfolded = unfolded_.size() - before;
  left_ -= used.value();
  data->remove_prefix(used.value());
  std::size_t taken = 0;
  if (part_bytes_ > 0) {
    taken = TakeFields(unfolded_, taker);
    unfolded_.erase(0, taken);
    if (refused_ || !taker.TakesMore()) return false;
  } else if (unfolded_.size() > max_bytes_) {
    return Refuse(TooLarge(unfolded_.size(), max_bytes_), taker);
  }
  if (used.value() + unfolded + taken > 0) return true;
  return (left_ == 0 || inflater_->has_ended()) && EndUnfolded(taker);
}

bool MessageReader::EndUnfolded(Taker& taker) {
  const bool is_whole = left_ == 0 && inflater_->has_ended();
  if (!is_whole || (part_bytes_ > 0 && (!unfolded_.empty() || skip_ > 0))) {
    return Refuse(Status(Code::kInternal, "a compressed message is not what its prefix says"),
                  taker);
  }
  inside_ = false;
  inflater_.reset();
  std::string message;
  message.swap(unfolded_);
  if (part_bytes_ > 0) {
    taker.OnPartsEnd();
  } else {
    taker.OnMessage(message);
  }
  return true;
}

std::size_t MessageReader::TakeFields(std::string_view bytes, Taker& taker) {
  const std::size_t skipped = std::min(skip_, bytes.size());
  skip_ -= skipped;
  if (skip_ > 0) return skipped;
  std::size_t end = skipped;  // Of the fields that are whole.
  std::size_t large = 0;      // The size of the one behind them, if it is too large.
  while (end < bytes.size()) {
    const std::optional<std::size_t> size = MeasureField(bytes.substr(end));
    const std::size_t most = inflater_ == nullptr ? left_ - end : SIZE_MAX;
    if (size && (*size == 0 || *size > most)) {
      Refuse(NoMessage(), taker);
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
    taker.OnPart(bytes.substr(skipped, end - skipped));
    return end;
  }
  if (large == 0 || bytes.size() - end < std::min(large, kHeadBytes)) return end;
  const std::size_t here = std::min(large, bytes.size() - end);
  skip_ = large - here;
  taker.OnLargeField(bytes.substr(end, kHeadBytes), large);
  return end + here;
}

bool MessageReader::Refuse(Status why, Taker& taker) {
  refused_ = true;
  kept_.clear();
  taker.OnBadMessage(std::move(why));
  return false;
}

}  // namespace rutile::transport
