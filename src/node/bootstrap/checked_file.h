#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "env/env.h"

namespace rutile::node {

// A small file in the data directory: a magic line, a checksum, a format number and a body.
// docs/internals/formats/identity.md has the layout.
struct CheckedFile {
  const char* name = "";
  std::string_view magic = {};
  std::uint32_t format = 1;

  // Returns the body. Fails with kNotFound if there is no file, with kCorruption if its magic line
  // or checksum is wrong, and with kFailedPrecondition if a newer release wrote it.
  Result<std::string> Load(FileSystem& files) const;
  // Replaces the file atomically and durably.
  Status Save(FileSystem& files, std::string_view body) const;
  // Returns the error for a body that cannot be decoded.
  Status Damaged() const;
};

}  // namespace rutile::node
