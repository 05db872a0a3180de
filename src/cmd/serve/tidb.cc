#include "cmd/serve/tidb.h"

#include <arpa/inet.h>
#include <fmt/core.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>

#include "cmd/commands.h"
#include "cop/expr/pushdown.h"

namespace rutile::cmd {
namespace {

bool IsExecutable(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_regular_file(path, error) && ::access(path.c_str(), X_OK) == 0;
}

// Returns the SQL that prepares TiDB for Rutile. If PD rejects a CREATE RESOURCE GROUP, TiDB
// retries it for nine minutes, whatever the error. With resource control off, TiDB rejects it
// immediately.
std::string TidbInitSql(bool any_collation) {
  return cop::PushdownSql(any_collation) +
         "-- Rutile has no resource groups.\n"
         "SET GLOBAL tidb_enable_resource_control = OFF;\n";
}

}  // namespace

Status LocalTidb::CheckBinary(const std::string& binary) {
  const bool is_path = binary.find('/') != std::string::npos;
  if (is_path && IsExecutable(binary)) return {};
  const char* search = std::getenv("PATH");
  std::istringstream directories(is_path || search == nullptr ? "" : search);
  for (std::string directory; std::getline(directories, directory, ':');) {
    if (IsExecutable(directory.append("/").append(binary))) return {};
  }
  return Status(Code::kInvalidArgument,
                "--tidb " + binary + ": there is no such program" +
                    (is_path ? "" : " on the PATH") +
                    "; pass the path of a tidb-server (see docs/tidb.md for how to get one)");
}

Result<std::vector<std::string>> LocalTidb::Prepare(const std::string& endpoints) const {
  const std::string sql = dir + "/tidb-init.sql";
  if (std::ofstream out(sql); !(out << TidbInitSql(/*any_collation=*/false)).flush()) {
    return Status(Code::kIoError, sql + ": cannot be written");
  }
  return std::vector<std::string>{binary,
                                  "--store=tikv",
                                  "--path=" + endpoints,
                                  "--host=127.0.0.1",
                                  fmt::format("-P={}", port),
                                  "--status-host=127.0.0.1",
                                  fmt::format("--status={}", status_port),
                                  "--initialize-sql-file=" + sql,
                                  "--temp-dir=" + dir + "/tidb-temp",
                                  "--log-slow-query=" + dir + "/tidb-slow.log"};
}

bool LocalTidb::IsReady() const {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return false;
  const timeval timeout{.tv_sec = 1, .tv_usec = 0};
  ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  char first = 0;
  const bool greets = ::connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
                      ::recv(fd, &first, 1, 0) == 1;
  ::close(fd);
  return greets;
}

void AddTidbSql(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "tidb-sql",
      "Print the SQL that disables unsupported pushdown in TiDB, for its --initialize-sql-file");
  struct Flags {
    bool any_collation = false;
    bool served = false;
  };
  auto flags = std::make_shared<Flags>();
  command->add_flag("--any-collation", flags->any_collation,
                    "Keep all string comparisons in TiDB: slower, but supports every collation");
  command->add_flag("--served", flags->served,
                    "List the function signatures that Rutile supports instead");
  command->callback([flags, exit_code] {
    const std::string text =
        flags->served ? cop::SupportedSignatures() : TidbInitSql(flags->any_collation);
    std::fputs(text.c_str(), stdout);
    const Status written = FlushOutput();
    *exit_code = written.ok() ? kExitOk : Fail(written);
  });
}

}  // namespace rutile::cmd
