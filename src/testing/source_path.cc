#include "testing/source_path.h"

namespace rutile::testing {

std::string SourcePath(std::string_view relative) {
  return std::string(RUTILE_SOURCE_DIR "/").append(relative);
}

}  // namespace rutile::testing
