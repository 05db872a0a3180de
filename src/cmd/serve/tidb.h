#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::cmd {

// A local tidb-server that the playground starts.
struct LocalTidb {
  std::string binary = {};
  std::string dir = {};  // The directory for its log and temporary files.
  int port = 0;          // The SQL port.
  int status_port = 0;

  // Checks that `binary` is an executable file. A name without a slash is looked up on the PATH.
  static Status CheckBinary(const std::string& binary);
  // Returns the command line for a cluster whose nodes are at `endpoints`.
  std::vector<std::string> CommandLine(const std::string& endpoints) const;
  std::string log_path() const { return dir + "/tidb.log"; }
  // Returns true if the SQL port accepts a connection and sends the MySQL handshake.
  bool IsReady() const;
};

}  // namespace rutile::cmd
