#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "external_storage/cloud/http.h"

namespace rutile::external {

// Everything that a client of a bucket needs from outside the process. Unit tests replace all of
// it, so they can reach neither the network nor the user's configuration. Thread-safe.
class System {
 public:
  virtual ~System() = default;

  // Returns an environment variable without surrounding whitespace, or "" if it is not set.
  virtual std::string Variable(const std::string& name) const = 0;
  std::string VariableOr(const std::string& name, const std::string& otherwise) const {
    const std::string value = Variable(name);
    return value.empty() ? otherwise : value;
  }
  // Returns the contents of a small file. kNotFound means that it does not exist or that this user
  // may not read it.
  virtual Result<std::string> ReadFile(const std::string& path) const = 0;
  // Runs a shell command and returns its standard output. A nonzero exit code is an error.
  virtual Result<std::string> RunCommand(const std::string& command) const = 0;
  // See SendHttp().
  virtual Result<HttpResponse> Send(const HttpRequest& request) const = 0;
  virtual std::int64_t UnixSeconds() const = 0;
  virtual void Sleep(Duration duration) const = 0;
};

const System& RealSystem();

}  // namespace rutile::external
