#include "cmd/secure/cluster_directory.h"

#include <fmt/core.h>
#include <re2/re2.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>

#include "api/br/storage/allowed_storage.h"
#include "base/hex.h"
#include "base/printable.h"
#include "base/trim.h"
#include "cmd/client_session.h"
#include "cmd/credentials.h"
#include "codec/api_version.h"
#include "crypto/digest.h"
#include "env/posix/posix_files.h"
#include "env/posix/read_file.h"
#include "node/bootstrap/cluster_spec.h"
#include "transport/h2/certificate.h"

namespace rutile::cmd {
namespace {

constexpr Duration kAuthorityLifetime = 10 * ClusterDirectory::kDefaultLifetime;
constexpr int kStatusPortOffset = 20;  // As between TiKV's default ports.

std::string NewSecretLine() { return ToHex(crypto::SecureRandomBytes(32)) + "\n"; }

// The process's umask keeps the files private.
Status WriteDirectory(const std::string& path, const std::map<std::string, std::string>& contents) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (error) return Status(Code::kFailedPrecondition, path + ": " + error.message());
  posix::PosixFileSystem files(path);
  for (const auto& [name, bytes] : contents) {
    RUTILE_RETURN_IF_ERROR(WriteFileAtomically(files, ".", name, bytes));
  }
  return {};
}

}  // namespace

// The name becomes that of a directory, and a certificate's common name.
Status ClusterDirectory::CheckName(const std::string& name) {
  if (RE2::FullMatch(name, "[A-Za-z0-9][A-Za-z0-9._@-]{0,63}")) return {};
  return Status(Code::kInvalidArgument,
                "'" + Printable(name) +
                    "' is not a valid name; use up to 64 letters, digits and "
                    "the characters . _ @ -, beginning with a letter or a digit");
}

Result<ClusterDirectory::Node> ClusterDirectory::ParseNode(const std::string& text) {
  Node node;
  std::string host;
  std::string port;
  if (!RE2::FullMatch(text, R"(([^=]+)=([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:\d+)?)", &node.name,
                      &host, &port)) {
    return Status(Code::kInvalidArgument,
                  "'" + Printable(text) + "' is not a node; write NAME=HOST or NAME=HOST:PORT");
  }
  RUTILE_RETURN_IF_ERROR(CheckName(node.name));
  RUTILE_ASSIGN_OR_RETURN(node.address, ParseHostPort(host + (port.empty() ? ":20160" : port)));
  const HostPort& address = node.address;
  if (address.host == "0.0.0.0" || address.host == "::" || address.port == 0 ||
      address.port > UINT16_MAX - kStatusPortOffset) {
    return Status(
        Code::kInvalidArgument,
        text + ": give the host at which others reach the node, and a port from 1 to 65515");
  }
  return node;
}

Status ClusterDirectory::Create(NewCluster cluster) const {
  std::error_code error;
  if (std::filesystem::exists(path_, error) && !std::filesystem::is_empty(path_, error)) {
    return Status(Code::kAlreadyExists,
                  path_ +
                      " is not empty, and may hold a cluster's keys; choose another directory, "
                      "or add a node with `rutile cert add-node`");
  }
  RUTILE_RETURN_IF_ERROR(codec::ParseApiVersion(cluster.api_version).status());
  RUTILE_RETURN_IF_ERROR(br::AllowedStorage::Parse(cluster.external_storage)
                             .status()
                             .WithContext("--external-storage"));
  if (cluster.external_storage.find_first_of("\"\\") != std::string::npos) {
    return Status(Code::kInvalidArgument, "--external-storage must have no quotes or backslashes");
  }
  if (!cluster.primary.empty()) {
    RUTILE_ASSIGN_OR_RETURN(cluster.authority, ClusterDirectory(cluster.primary).ReadAuthority());
  }
  if (cluster.authority.certificate.empty()) {
    const std::string name = "Rutile CA " + ToHex(crypto::SecureRandomBytes(4));
    RUTILE_ASSIGN_OR_RETURN(cluster.authority, NewAuthority(name, kAuthorityLifetime));
  }
  Status status = WriteAll(cluster);
  if (status.ok()) return status;
  for (const char* own : {"ca.pem", "ca.key", "secret", "external-storage", "nodes", "users"}) {
    std::filesystem::remove_all(path_ + "/" + own, error);
  }
  return status;
}

Status ClusterDirectory::WriteAll(const NewCluster& cluster) const {
  std::string members;
  std::string endpoints;
  std::set<std::pair<std::string, int>> ports;
  for (const Node& node : cluster.nodes) {
    const std::string address = JoinHostPort(node.address.host, node.address.port);
    for (const int offset : {0, kStatusPortOffset}) {
      if (ports.emplace(node.address.host, node.address.port + offset).second) continue;
      return Status(Code::kInvalidArgument,
                    fmt::format("{}={}: another node on that host uses this port or its status "
                                "port, which is {} higher; choose another",
                                node.name, address, kStatusPortOffset));
    }
    members += (members.empty() ? "" : ",") + node.name + "=" + address;
    endpoints += (endpoints.empty() ? "" : ",") + address;
  }
  RUTILE_RETURN_IF_ERROR(node::ClusterSpec::Parse(members, "").status());
  RUTILE_ASSIGN_OR_RETURN(
      const std::string secret,
      cluster.primary.empty() ? NewSecretLine() : posix::ReadFile(cluster.primary + "/secret"));
  if (!cluster.external_storage.empty()) {
    RUTILE_RETURN_IF_ERROR(WriteDirectory(path_, {{"external-storage", cluster.external_storage}}));
  }
  RUTILE_RETURN_IF_ERROR(WriteDirectory(path_, {{"ca.pem", cluster.authority.certificate},
                                                {"ca.key", cluster.authority.key},
                                                {"secret", secret}}));
  const std::string membership =
      fmt::format("cluster = \"{}\"\napi-version = \"{}\"\nfirst-admin = \"{}\"\n", members,
                  cluster.api_version, kAdmin);
  for (const Node& node : cluster.nodes) RUTILE_RETURN_IF_ERROR(WriteNode(node, membership));
  return WriteUser(kAdmin, endpoints);
}

Status ClusterDirectory::AddNode(const Node& node) const {
  RUTILE_ASSIGN_OR_RETURN(const std::string endpoints, ReadEndpoints());
  if (posix::IsRegularFile(ConfigOf(node.name))) {
    return Status(Code::kAlreadyExists, ConfigOf(node.name) +
                                            " exists, and that node's data needs its "
                                            "encryption key; choose another name");
  }
  return WriteNode(node,
                   fmt::format("advertise = \"{}\"\njoin = \"{}\"\n",
                               JoinHostPort(node.address.host, node.address.port), endpoints));
}

Status ClusterDirectory::AddUser(const std::string& name) const {
  RUTILE_RETURN_IF_ERROR(CheckName(name));
  RUTILE_ASSIGN_OR_RETURN(const std::string endpoints, ReadEndpoints());
  return posix::IsRegularFile(CredentialsOf(name)) ? Status() : WriteUser(name, endpoints);
}

Status ClusterDirectory::WriteNode(const Node& node, const std::string& membership) const {
  RUTILE_ASSIGN_OR_RETURN(const CertifiedKey authority, ReadAuthority());
  RUTILE_ASSIGN_OR_RETURN(const std::string secret, posix::ReadFile(path_ + "/secret"));
  // `rutile cert` gives no user this name, so a node's certificate grants no user's rights.
  RUTILE_ASSIGN_OR_RETURN(
      const CertifiedKey own,
      IssueCertificate(authority, "node " + node.name.substr(0, 59), node.address.host, lifetime_));
  const std::string directory = path_ + "/nodes/" + node.name;
  RUTILE_RETURN_IF_ERROR(WriteDirectory(directory, {{"ca.pem", authority.certificate},
                                                    {"cert.pem", own.certificate},
                                                    {"key.pem", own.key},
                                                    {"secret", secret},
                                                    {"encryption.key", NewSecretLine()}}));
  RUTILE_RETURN_IF_ERROR(
      transport::CheckPeersAccept({.ca = directory + "/ca.pem", .cert = directory + "/cert.pem"}));
  const std::string config =
      fmt::format(R"(name = "{}"
{}data = "{{here}}/data"
status-listen = "{}"
status-metrics-only = true
tls-ca = "{{here}}/ca.pem"
tls-cert = "{{here}}/cert.pem"
tls-key = "{{here}}/key.pem"
access-control = "on"
secret-file = "{{here}}/secret"
encryption-key-file = "{{here}}/encryption.key"
)",
                  node.name, membership,
                  JoinHostPort(node.address.host,
                               static_cast<std::uint16_t>(node.address.port + kStatusPortOffset)));
  return WriteDirectory(directory, {{"rutile.toml", config + ReadStorageLine()}});
}

Status ClusterDirectory::WriteUser(const std::string& name, const std::string& endpoints) const {
  RUTILE_ASSIGN_OR_RETURN(const CertifiedKey authority, ReadAuthority());
  RUTILE_ASSIGN_OR_RETURN(const CertifiedKey own,
                          IssueCertificate(authority, name, /*host=*/"", lifetime_));
  const std::string directory = path_ + "/users/" + name;
  RUTILE_RETURN_IF_ERROR(WriteDirectory(
      directory,
      {{"ca.pem", authority.certificate}, {"cert.pem", own.certificate}, {"key.pem", own.key}}));
  return WriteDirectory(directory, {{"credentials.toml", fmt::format(R"(endpoint = "{}"
tls-ca = "ca.pem"
tls-cert = "cert.pem"
tls-key = "key.pem"
)",
                                                                     endpoints)}});
}

Result<std::vector<std::string>> ClusterDirectory::Renew(
    const std::vector<std::string>& names) const {
  RUTILE_ASSIGN_OR_RETURN(const CertifiedKey authority, ReadAuthority());
  std::map<std::string, std::string> renewed;  // The keys are directories.
  std::set<std::string> missing(names.begin(), names.end());
  for (const std::string kind : {"nodes", "users"}) {
    RUTILE_ASSIGN_OR_RETURN(const auto holders, posix::PosixFileSystem(path_).List(kind));
    for (const std::string& holder : holders) {
      if (!names.empty() && std::ranges::count(names, holder) == 0) continue;
      missing.erase(holder);
      const std::string directory = fmt::format("{}/{}/{}", path_, kind, holder);
      RUTILE_ASSIGN_OR_RETURN(const std::string old, posix::ReadFile(directory + "/cert.pem"));
      const Result<std::string> next = RenewCertificate(authority, old, lifetime_);
      if (!next.ok()) return next.status().WithContext(directory + "/cert.pem");
      renewed[directory] = next.value();
    }
  }
  if (!missing.empty()) {
    return Status(Code::kNotFound,
                  path_ + " has no node or user '" + Printable(*missing.begin()) + "'");
  }
  std::vector<std::string> paths;
  for (const auto& [directory, certificate] : renewed) {
    RUTILE_RETURN_IF_ERROR(WriteDirectory(directory, {{"cert.pem", certificate}}));
    paths.push_back(directory + "/cert.pem");
  }
  return paths;
}

Result<CertifiedKey> ClusterDirectory::ReadAuthority() const {
  CertifiedKey authority;
  RUTILE_ASSIGN_OR_RETURN(authority.certificate, posix::ReadFile(path_ + "/ca.pem"));
  RUTILE_ASSIGN_OR_RETURN(authority.key, posix::ReadFile(path_ + "/ca.key"));
  return authority;
}

std::string ClusterDirectory::ReadStorageLine() const {
  const Result<std::string> locations = posix::ReadFile(path_ + "/external-storage");
  return locations.ok() ? fmt::format("external-storage = \"{}\"\n", Trim(locations.value())) : "";
}

Result<std::string> ClusterDirectory::ReadEndpoints() const {
  ClientFlags admin;
  RUTILE_RETURN_IF_ERROR(LoadCredentials(CredentialsOf(kAdmin), &admin));
  return admin.endpoints;
}

}  // namespace rutile::cmd
