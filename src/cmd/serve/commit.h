#pragma once

namespace rutile::cmd {

// The Git commit that this binary was built from, or an empty string. cmake/commit.cmake defines
// it.
extern const char* const kCommit;
// CMake's build type, such as "RelWithDebInfo". The same file defines it.
extern const char* const kBuildType;

}  // namespace rutile::cmd
