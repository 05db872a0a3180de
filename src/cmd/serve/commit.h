#pragma once

namespace rutile::cmd {

// The Git commit that this binary was built from, or an empty string. cmake/commit.cmake defines
// it.
extern const char* const kCommit;

}  // namespace rutile::cmd
