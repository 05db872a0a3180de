#include "transport/h2/grpc_framing.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <charconv>
#include <climits>
#include <cstdint>
#include <system_error>

#include "base/hex.h"
#include "transport/received_error.h"

namespace rutile::transport {

MessagePrefix DecodePrefix(std::string_view bytes) {
  std::size_t size = 0;
  for (std::size_t i = 1; i < kPrefixBytes; ++i) {
    size = size << 8 | static_cast<unsigned char>(bytes[i]);
  }
  return {.compressed = bytes[0] != 0, .size = size};
}

std::array<char, kPrefixBytes> EncodePrefix(std::size_t size) {
  return {0, static_cast<char>(size >> 24), static_cast<char>(size >> 16),
          static_cast<char>(size >> 8), static_cast<char>(size)};
}

Status AppendFramed(const Message& message, std::string* out) {
  const std::size_t size = message.ByteSizeLong();
  if (size > INT_MAX) {
    return Status(Code::kInternal, std::string(message.GetTypeName()) + " is too large to be sent");
  }
  const std::size_t begin = out->size();
  out->resize(begin + kPrefixBytes + size);
  const auto prefix = EncodePrefix(size);
  std::copy(prefix.begin(), prefix.end(), out->begin() + static_cast<std::ptrdiff_t>(begin));
  message.SerializeWithCachedSizesToArray(
      reinterpret_cast<std::uint8_t*>(out->data() + begin + kPrefixBytes));
  return Status();
}

void AppendFramed(std::string_view message, std::string* out) {
  const auto prefix = EncodePrefix(message.size());
  out->append(prefix.data(), prefix.size());
  out->append(message);
}

int ToGrpcCode(Code code) {
  switch (code) {
    case Code::kOk: return 0;
    case Code::kInvalidArgument: return 3;
    case Code::kDeadlineExceeded: return 4;
    case Code::kNotFound: return 5;
    case Code::kAlreadyExists: return 6;
    case Code::kResourceExhausted: return 8;
    case Code::kFailedPrecondition: return 9;
    case Code::kOutOfRange: return 11;
    case Code::kUnimplemented: return 12;
    case Code::kIoError:
    case Code::kInternal: return 13;
    case Code::kUnavailable: return 14;
    case Code::kCorruption: return 15;
  }
  return 2;
}

Status FromGrpcCode(int code, std::string_view message, std::string_view context,
                    std::string_view reason) {
  const auto make = [&](Code ours) {
    return (reason.empty() ? ReceivedError(ours, message)
                           : Status(ours, ParseReason(reason), message))
        .WithContext(context);
  };
  switch (code) {
    case 0: return Status();
    case 3: return make(Code::kInvalidArgument);
    case 4: return make(Code::kDeadlineExceeded);
    case 5: return make(Code::kNotFound);
    case 6: return make(Code::kAlreadyExists);
    case 7:
    case 9:
    case 16: return make(Code::kFailedPrecondition);  // 7: PERMISSION_DENIED; 16: UNAUTHENTICATED.
    case 8: return make(Code::kResourceExhausted);
    case 11: return make(Code::kOutOfRange);
    case 12: return make(Code::kUnimplemented);
    case 1:
    case 10:
    case 14: return make(Code::kUnavailable);  // 1: CANCELLED; 10: ABORTED.
    case 15: return make(Code::kCorruption);
    default: return make(Code::kInternal);
  }
}

std::string PercentEncode(std::string_view text) {
  std::string encoded;
  for (const char c : text) {
    encoded += c >= ' ' && c <= '~' && c != '%' ? std::string(1, c) : "%" + ToUpperHex({&c, 1});
  }
  return encoded;
}

std::string EncodeTimeout(Duration timeout) {
  static constexpr std::int64_t kMaxValue = 99'999'999;
  const std::int64_t millis = std::max<std::int64_t>(ToMilliseconds(timeout), 1);
  if (millis <= kMaxValue) return std::to_string(millis) + "m";
  return std::to_string(std::min(millis / 1000, kMaxValue)) + "S";
}

Duration DecodeTimeout(std::string_view text) {
  constexpr std::size_t kMaxDigits = 8;
  constexpr std::int64_t kMaxHours = 1'000'000;  // Keeps the nanosecond count from overflowing.
  std::int64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [unit, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc() || number < 0 || unit != end - 1 || text.size() > kMaxDigits + 1) {
    return {};
  }
  switch (*unit) {
    case 'H': return Seconds(std::min(number, kMaxHours) * 3600);
    case 'M': return Seconds(number * 60);
    case 'S': return Seconds(number);
    case 'm': return Milliseconds(number);
    case 'u': return Microseconds(number);
    case 'n': return Duration(number);
    default: return {};
  }
}

bool IsGrpc(std::string_view content_type) {
  constexpr std::string_view kGrpc = "application/grpc";
  if (!content_type.starts_with(kGrpc)) return false;
  content_type.remove_prefix(kGrpc.size());
  return content_type.empty() || content_type[0] == '+' || content_type[0] == ';';
}

bool IsSupportedEncoding(std::string_view encoding) {
  return encoding == "identity" || encoding == "gzip" || encoding == "deflate";
}

}  // namespace rutile::transport
