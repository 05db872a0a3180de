#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/status.h"

// These functions are thread-safe. Each thread keeps its contexts.
namespace rutile::codec {

// Compresses at ZSTD's level 1.
Status AppendZstdFrame(std::string* out, std::string_view bytes);

// Returns whether `frames` is valid and fills `out` exactly.
bool DecompressZstd(std::string_view frames, std::span<char> out);

}  // namespace rutile::codec
