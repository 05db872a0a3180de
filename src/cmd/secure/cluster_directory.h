#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/host_port.h"
#include "base/status.h"
#include "cmd/secure/authority.h"

namespace rutile::cmd {

// The directory that `rutile init` writes: a CA, and a subdirectory with all that each node or user
// needs. docs/operate/secure.md lists the files. No method replaces a key.
//
// Not thread-safe.
class ClusterDirectory {
 public:
  static constexpr char kAdmin[] = "admin";
  static constexpr Duration kDefaultLifetime = 365 * Seconds(86'400);

  struct Node {
    std::string name = {};
    HostPort address = {};
  };
  struct NewCluster {
    std::vector<Node> nodes = {};
    std::string api_version = "v1";
    CertifiedKey authority = {};  // If it is empty, one is created.
    std::string primary = {};  // If it is set, the CA and the secret are those in this directory.
    std::string external_storage = {};
  };

  // New certificates are valid for `lifetime`.
  explicit ClusterDirectory(std::string path, Duration lifetime = kDefaultLifetime)
      : path_(std::move(path)), lifetime_(lifetime) {}

  // Checks the name of a node or a user.
  static Status CheckName(const std::string& name);
  // Parses NAME=HOST[:PORT].
  static Result<Node> ParseNode(const std::string& text);

  // Writes the files of a new cluster and its administrator. The directory must be absent or empty.
  Status Create(NewCluster cluster) const;
  // Writes the files of a node that is to join.
  Status AddNode(const Node& node) const;
  // Writes a user's certificate and credentials, and keeps those that exist.
  Status AddUser(const std::string& name) const;
  // Renews the certificates of the nodes and users with these names, or all. Returns their paths.
  Result<std::vector<std::string>> Renew(const std::vector<std::string>& names) const;

  std::string ConfigOf(const std::string& node) const {
    return path_ + "/nodes/" + node + "/rutile.toml";
  }
  std::string CredentialsOf(const std::string& user) const {
    return path_ + "/users/" + user + "/credentials.toml";
  }

 private:
  Result<CertifiedKey> ReadAuthority() const;
  // Returns the addresses of the first nodes.
  Result<std::string> ReadEndpoints() const;
  // `membership` has the settings that say how the node finds its cluster.
  Status WriteNode(const Node& node, const std::string& membership) const;
  Status WriteUser(const std::string& name, const std::string& endpoints) const;
  // Returns the line that sets external-storage, or an empty string.
  std::string ReadStorageLine() const;
  Status WriteAll(const NewCluster& cluster) const;

  const std::string path_;
  const Duration lifetime_;
};

}  // namespace rutile::cmd
