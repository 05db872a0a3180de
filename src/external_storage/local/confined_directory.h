#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "external_storage/storage.h"

namespace rutile::external {

// Returns a Storage in the directory `root`/`below` that no file name and no symbolic link can lead
// out of. It does no I/O.
//
// `root` is a trusted absolute path, so it may contain symbolic links. `below` may be empty, and
// must pass CheckPath(). Below `root`, each component is opened relative to its parent, and links
// are refused, so that no concurrent change can redirect an operation.
//
// Put() creates missing directories. Whatever the umask, all users may read what it creates, so the
// mode of `root` decides who has access. Get() reads only regular files of up to `max_get_bytes`.
std::unique_ptr<Storage> NewConfinedDirectory(std::string root, std::string below,
                                              std::uint64_t max_get_bytes);

}  // namespace rutile::external
