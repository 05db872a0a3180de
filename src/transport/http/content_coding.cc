#include "transport/http/content_coding.h"

#include <fmt/core.h>

#define ZLIB_CONST
#include <zlib.h>

#include <string>
#include <string_view>
#include <utility>

#include "base/text.h"
#include "transport/h2/inflater.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kMinCompressedBytes = 1024;
// zlib counts the bytes of one call in 32 bits.
constexpr std::size_t kMaxCompressedBytes = std::size_t{1} << 30;

bool AcceptsGzip(const HttpRequest& request) {
  std::string accepted = AsciiLower(request.Header("accept-encoding"));
  std::erase_if(accepted, [](char c) { return c == ' ' || c == '\t'; });
  constexpr std::string_view kWeighted = "gzip;q=";
  for (const std::string_view coding : SplitAt(accepted, ',')) {
    if (coding == "gzip") return true;
    // A weight of zero forbids the coding.
    if (coding.starts_with(kWeighted)) {
      return coding.find_first_not_of("0.", kWeighted.size()) != std::string_view::npos;
    }
  }
  return false;
}

std::optional<std::string> Gzip(std::string_view text) {
  constexpr int kGzipHeader = 16;
  constexpr int kMemoryLevel = 8;
  z_stream stream = {};
  if (::deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, MAX_WBITS + kGzipHeader, kMemoryLevel,
                     Z_DEFAULT_STRATEGY) != Z_OK) {
    return std::nullopt;
  }
  std::string out(::deflateBound(&stream, text.size()), '\0');
  stream.next_in = reinterpret_cast<const Bytef*>(text.data());
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(out.data());
  stream.avail_out = static_cast<uInt>(out.size());
  const int result = ::deflate(&stream, Z_FINISH);
  out.resize(stream.total_out);
  ::deflateEnd(&stream);
  if (result != Z_STREAM_END) return std::nullopt;
  out.shrink_to_fit();
  return out;
}

}  // namespace

std::optional<HttpResponse> DecompressRequest(std::size_t max_bytes, HttpRequest* request) {
  const std::string coding = AsciiLower(request->Header("content-encoding"));
  if (coding.empty() || coding == "identity" || request->body.empty()) return std::nullopt;
  if (coding != "gzip" && coding != "deflate") {
    return HttpMessage(415, "the supported values of Content-Encoding are gzip and deflate");
  }
  transport::Inflater inflater;
  std::string body;
  std::string_view rest = request->body;
  while (!inflater.has_ended()) {
    const std::size_t before = body.size();
    const Result<std::size_t> used = inflater.Step(rest, &body);
    if (!used.ok() || (used.value() == 0 && body.size() == before)) break;
    if (body.size() > max_bytes) {
      return HttpMessage(
          413,
          fmt::format("the request's decompressed body exceeds the limit of {} bytes", max_bytes));
    }
    rest.remove_prefix(used.value());
  }
  if (!inflater.has_ended() || !rest.empty()) {
    return HttpMessage(400, "the request's body is not valid " + coding + " data");
  }
  request->body = std::move(body);
  return std::nullopt;
}

void CompressResponse(const HttpRequest& request, HttpResponse* response) {
  const bool is_text = response->content_type.starts_with("text/") ||
                       response->content_type.starts_with("application/json");
  const std::size_t size = response->body.size();
  if (!is_text || size < kMinCompressedBytes || size > kMaxCompressedBytes) return;
  if (!AcceptsGzip(request)) return;
  std::optional<std::string> compressed = Gzip(response->body);
  if (!compressed) return;
  response->body = *std::move(compressed);
  response->headers.emplace_back("Content-Encoding", "gzip");
}

}  // namespace rutile::rpc
