#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::cmd {

// A server of TiDB's on this machine, as the playground starts one.
struct LocalTidb {
  std::string program = {};
  std::string dir = {};  // For its files.
  int port = 0;          // Of SQL.
  int status_port = 0;

  // That `program` is one; it may be a name on the PATH.
  static Status CheckProgram(const std::string& program);
  // Writes what it runs at its first start, and returns its command line.
  Result<std::vector<std::string>> Prepare(const std::string& endpoints) const;
  std::string log_path() const { return dir + "/tidb.log"; }
  // Whether it greets a client.
  bool IsReady() const;
};

}  // namespace rutile::cmd
