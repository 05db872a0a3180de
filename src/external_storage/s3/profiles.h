#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/status.h"
#include "external_storage/cloud/system.h"

namespace rutile::external::s3 {

// One profile, merged from both files.
struct Profile {
  std::string name = {};
  // A nested setting has its parent in front, as in "s3.addressing_style".
  Fields settings = {};

  // Returns an empty string if the setting is absent.
  std::string Get(const std::string& setting) const;
};

// The shared config and credentials files of the AWS tools, as they were when Load() read them.
class Profiles {
 public:
  // A file that does not exist counts as empty. A malformed one is kInvalidArgument.
  static Result<Profiles> Load(const System& system);

  // Returns kInvalidArgument if neither file has the profile. "default" always exists.
  Result<Profile> Find(const std::string& name) const;
  // Returns the endpoint that the profile sets for "s3" or "sts", or an empty string.
  std::string EndpointOf(const Profile& profile, const std::string& service) const;
  // Names the files for error messages, with the reason why any could not be read.
  const std::string& files() const { return files_; }

 private:
  Status Parse(std::string_view text, const std::string& path, bool is_config);

  std::map<std::string, Fields> sections_;  // By "profile NAME" or "services NAME".
  std::string files_;
};

}  // namespace rutile::external::s3
