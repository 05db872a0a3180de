#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "client/client.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Detects when the certificate or token files of a long-running command are replaced, by comparing
// their contents.
//
// Not thread-safe.
class ClientFiles {
 public:
  // Records the current contents of the files, so construct it before connecting.
  explicit ClientFiles(ClientFlags flags);

  // If a file has changed, calls `reconnect` with the new options and returns true. After an error
  // the change stays pending, because a certificate and its key are not replaced in one step.
  Result<bool> ReloadIfChanged(
      const std::function<Status(const client::ClientOptions&)>& reconnect);

 private:
  std::vector<std::string> ReadAll() const;

  const ClientFlags flags_;
  std::vector<std::string> in_use_;  // The contents with which the command last connected.
};

}  // namespace rutile::cmd
