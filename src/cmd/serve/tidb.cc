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
#include <memory>
#include <sstream>

#include "cmd/commands.h"
#include "cop/expr/signatures.h"

namespace rutile::cmd {
namespace {

bool IsExecutable(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_regular_file(path, error) && ::access(path.c_str(), X_OK) == 0;
}

// Earlier versions of `rutile tidb-sql` blacklisted the functions that the coprocessor lacked.
constexpr char kRemoveBlacklistSql[] =
    "-- TiDB needs no set-up for Rutile. This removes what earlier versions added to its "
    "blacklist.\n"
    "DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = 'Rutile';\n"
    "ADMIN RELOAD expr_pushdown_blacklist;\n";

// Returns one line for each supported signature, with its function name and its signature name.
std::string ListSignatures() {
  std::string lines;
  for (const auto& [id, signature] : cop::Signatures::Supported().all()) {
    lines += fmt::format("{} {}\n", signature.function, tipb::ScalarFuncSig_Name(id));
  }
  return lines;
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
                    "; pass the path of a tidb-server (see docs/start/tidb.md for how to get one)");
}

std::vector<std::string> LocalTidb::CommandLine(const std::string& endpoints) const {
  return {binary,
          "--store=tikv",
          "--path=" + endpoints,
          "--host=127.0.0.1",
          fmt::format("-P={}", port),
          "--status-host=127.0.0.1",
          fmt::format("--status={}", status_port),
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
      "Print the SQL that removes an earlier version's entries from TiDB's pushdown blacklist");
  auto lists_signatures = std::make_shared<bool>(false);
  command->add_flag("--any-collation")
      ->description("No longer needed: all collations are supported");
  command->add_flag("--served", *lists_signatures,
                    "List the function signatures that Rutile supports instead");
  OnRun(*command, exit_code, [lists_signatures] {
    std::fputs(*lists_signatures ? ListSignatures().c_str() : kRemoveBlacklistSql, stdout);
    return FlushOutput();
  });
}

}  // namespace rutile::cmd
