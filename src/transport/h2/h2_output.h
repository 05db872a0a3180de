#pragma once

#include <nghttp2/nghttp2.h>

#include <cstddef>
#include <cstdint>
#include <string_view>

// How a stream's headers and body are passed to nghttp2.
namespace rutile::transport {

class H2Stream;

inline nghttp2_nv Header(std::string_view name, std::string_view value,
                         std::uint8_t flags = NGHTTP2_NV_FLAG_NONE) {
  // nghttp2 modifies neither the name nor the value, although it takes pointers to non-const.
  const auto bytes = [](std::string_view text) {
    return const_cast<std::uint8_t*>(  // NOLINT(cppcoreguidelines-pro-type-const-cast)
        reinterpret_cast<const std::uint8_t*>(text.data()));
  };
  return nghttp2_nv{bytes(name), bytes(value), name.size(), value.size(), flags};
}

struct H2Body {
  // nghttp2 calls this for the size of the next DATA frame. `source` points to the H2Stream, and
  // `user_data` to its H2Connection.
  static ssize_t Read(nghttp2_session* session, std::int32_t id, std::uint8_t* buffer,
                      std::size_t length, std::uint32_t* flags, nghttp2_data_source* source,
                      void* user_data);
  // nghttp2 calls this right after Read(), to output the frame unless it is empty.
  static int Send(nghttp2_session* session, nghttp2_frame* frame, const std::uint8_t* header,
                  std::size_t length, nghttp2_data_source* source, void* user_data);
  static void SubmitTrailers(nghttp2_session* session, std::int32_t id, const H2Stream& stream);
};

}  // namespace rutile::transport
