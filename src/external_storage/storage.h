#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rutile::external {

// The external storage that holds backups: a local directory or a bucket. The CLI uses it for
// `rutile backup`, and a node for the requests of BR. File names are relative paths.
// Implementations are blocking and thread-safe.
class Storage {
 public:
  virtual ~Storage() = default;
  // Returns the location as the user spelled it.
  virtual const std::string& location() const = 0;
  // Writes a file durably and atomically.
  virtual Status Put(const std::string& name, std::string_view bytes) = 0;
  // Returns kNotFound if the file does not exist.
  virtual Result<std::string> Get(const std::string& name) = 0;
  // Returns `length` bytes from `offset` on, or fewer if the file ends before. It may fail if there
  // are none. The default reads the whole file.
  virtual Result<std::string> GetRange(const std::string& name, std::uint64_t offset,
                                       std::uint64_t length) {
    RUTILE_ASSIGN_OR_RETURN(const std::string file, Get(name));
    return offset < file.size() ? file.substr(offset, length) : std::string();
  }
  // Returns the sorted names in `directory`, without the directory part. A directory that does not
  // exist counts as empty.
  virtual Result<std::vector<std::string>> List(const std::string& directory) = 0;
  // Also succeeds if the file does not exist.
  virtual Status Remove(const std::string& name) = 0;
};

// Returns whether the storage has refused a request for good. An immutable bucket answers so to
// every attempt to replace or delete a file, and so does one whose credentials lack that right.
inline bool IsRefusal(const Status& status) { return status.code() == Code::kFailedPrecondition; }

// Returns a Storage in the local directory `path`, which the first Put() creates. It trusts
// its file names, which must have the form "directory/name"; see also NewConfinedDirectory().
std::unique_ptr<Storage> NewLocalStorage(const std::string& path);

}  // namespace rutile::external
