#include "codec/zstd_frames.h"

#include <zstd.h>

#include <memory>

namespace rutile::codec {

Status AppendZstdFrame(std::string* out, std::string_view bytes) {
  static thread_local const std::unique_ptr<ZSTD_CCtx, std::size_t (*)(ZSTD_CCtx*)> context(
      ::ZSTD_createCCtx(), ::ZSTD_freeCCtx);
  const std::size_t offset = out->size();
  out->resize(offset + ::ZSTD_compressBound(bytes.size()));
  const std::size_t size =
      ::ZSTD_compressCCtx(context.get(), out->data() + offset, out->size() - offset, bytes.data(),
                          bytes.size(), /*compressionLevel=*/1);
  if (::ZSTD_isError(size) != 0) return Status(Code::kResourceExhausted, ::ZSTD_getErrorName(size));
  out->resize(offset + size);
  return {};
}

bool DecompressZstd(std::string_view frames, std::span<char> out) {
  static thread_local const std::unique_ptr<ZSTD_DCtx, std::size_t (*)(ZSTD_DCtx*)> context(
      ::ZSTD_createDCtx(), ::ZSTD_freeDCtx);
  return ::ZSTD_decompressDCtx(context.get(), out.data(), out.size(), frames.data(),
                               frames.size()) == out.size();
}

}  // namespace rutile::codec
