#include "transport/h2/inflater.h"

#include <zlib.h>

#include <algorithm>
#include <climits>

#include "base/check.h"

namespace rutile::transport {

namespace {

// Selects the largest window, and automatic detection of the gzip or zlib header.
constexpr int kAnyHeader = MAX_WBITS + 32;

}  // namespace

struct Inflater::Stream {
  z_stream z = {};
};

Inflater::Inflater() : stream_(std::make_unique<Stream>()) {
  RUTILE_CHECK(::inflateInit2(&stream_->z, kAnyHeader) == Z_OK, "zlib: no memory");
}

Inflater::~Inflater() { ::inflateEnd(&stream_->z); }

Result<std::size_t> Inflater::Step(std::string_view compressed, std::string* out) {
  if (ended_) return std::size_t{0};
  z_stream& z = stream_->z;
  const std::size_t offered = std::min<std::size_t>(compressed.size(), INT_MAX);
  const std::size_t before = out->size();
  out->resize(before + kStepBytes);
  // zlib does not modify its input, although it takes a pointer to non-const.
  z.next_in = const_cast<Bytef*>(  // NOLINT(cppcoreguidelines-pro-type-const-cast)
      reinterpret_cast<const Bytef*>(compressed.data()));
  z.avail_in = static_cast<uInt>(offered);
  z.next_out = reinterpret_cast<Bytef*>(out->data() + before);
  z.avail_out = static_cast<uInt>(kStepBytes);
  const int result = ::inflate(&z, Z_NO_FLUSH);
  out->resize(before + kStepBytes - z.avail_out);
  ended_ = result == Z_STREAM_END;
  // Z_BUF_ERROR means only that no progress is possible without more input.
  if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR) {
    return Status(Code::kInternal, std::string("cannot decompress a message: ") +
                                       (z.msg == nullptr ? "the data is corrupt" : z.msg));
  }
  return offered - z.avail_in;
}

}  // namespace rutile::transport
