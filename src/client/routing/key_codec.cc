#include "client/routing/key_codec.h"

#include <cstddef>
#include <optional>

#include "codec/memcomparable.h"

namespace rutile::client {
namespace {

constexpr std::size_t kMaxKeyBytes = std::size_t{8} << 10;  // What servers take, of any make.

}  // namespace

KeyForm::KeyForm(codec::ApiVersion api, codec::KeyMode mode, std::uint32_t keyspace)
    : is_encoded_(api == codec::ApiVersion::kV2),
      begin_(is_encoded_ ? codec::KeyspacePrefix(mode, keyspace) : ""),
      end_(is_encoded_ ? codec::KeyspaceEnd(mode, keyspace) : "") {}

std::string KeyForm::ToSentTop(const std::string& end) const {
  std::string top = ToSentEnd(end);
  return top.empty() ? std::string(kMaxKeyBytes + 1, '\xff') : top;
}

std::string KeyForm::ToPlace(std::string_view sent) const {
  return is_encoded_ ? codec::EncodeMemcomparable(sent) : std::string(sent);
}

Result<std::string> KeyForm::FromBorder(std::string_view border) const {
  if (!is_encoded_ || border.empty()) return std::string(border);
  std::optional<std::string> key = codec::TakeMemcomparable(&border);
  if (key) return *std::move(key);
  return Status(Code::kInternal,
                "a region has a border where no key of API version V2 can be; the cluster may be "
                "one of V1: ask without a keyspace");
}

std::string ShownKey(std::string_view key) {
  constexpr char kDigits[] = "0123456789abcdef";
  constexpr std::size_t kMost = 64;
  std::string text = "'";
  for (const char c : key.substr(0, kMost)) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte < 0x7f && c != '\\') {
      text += c;
    } else {
      text += {'\\', 'x', kDigits[byte >> 4], kDigits[byte & 15]};
    }
  }
  return text + (key.size() > kMost ? "...'" : "'");
}

}  // namespace rutile::client
