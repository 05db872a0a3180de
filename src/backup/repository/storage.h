#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rutile::backup {

// Where backups lie: files with names like "folder/name". Blocking, and safe from any thread.
class Storage {
 public:
  virtual ~Storage() = default;
  // As the user has named it.
  virtual const std::string& location() const = 0;
  // Durably, and all of it or nothing.
  virtual Status Put(const std::string& name, std::string_view bytes) = 0;
  // kNotFound: there is none.
  virtual Result<std::string> Get(const std::string& name) = 0;
  // Without the folder in front, in order; none where there is no such folder.
  virtual Result<std::vector<std::string>> List(const std::string& folder) = 0;
  // OK also if it is not there.
  virtual Status Remove(const std::string& name) = 0;
};

// `path` is made when something is put there.
std::unique_ptr<Storage> NewFolderStorage(const std::string& path);

}  // namespace rutile::backup
