// Implements `rutile init` and `rutile cert`. See docs/operate/secure.md.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cmd/admin/access_command.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/credentials.h"
#include "cmd/secure/cluster_directory.h"
#include "env/posix/read_file.h"

namespace rutile::cmd {
namespace {

struct SetupFlags {
  std::string directory = {};
  std::vector<std::string> names = {};
  std::string name = {};
  std::int64_t valid_seconds = ClusterDirectory::kDefaultLifetime / Seconds(1);
  std::string api_version = "v1";
  std::string ca_cert = {};
  std::string ca_key = {};
  std::string primary = {};
  std::string backups = {};
  std::string right = "write";
  std::string prefix = {};
  std::string format = "text";
  ClientFlags client = {};
  bool has_all_keys = false;
};

void PrintStartCommand(const ClusterDirectory& directory, const std::string& node) {
  PrintLine("  rutile serve --config " + directory.ConfigOf(node));
}

Status InitCluster(const SetupFlags& flags) {
  ClusterDirectory::NewCluster cluster{.api_version = flags.api_version,
                                       .primary = flags.primary,
                                       .external_storage = flags.backups};
  for (const std::string& text : flags.names) {
    RUTILE_ASSIGN_OR_RETURN(cluster.nodes.emplace_back(), ClusterDirectory::ParseNode(text));
  }
  if (!flags.ca_cert.empty()) {
    RUTILE_ASSIGN_OR_RETURN(cluster.authority.certificate, posix::ReadText(flags.ca_cert));
    RUTILE_ASSIGN_OR_RETURN(cluster.authority.key, posix::ReadText(flags.ca_key));
    if (cluster.authority.certificate.empty())
      return Status(Code::kInvalidArgument, flags.ca_cert + " is empty");
  }
  const ClusterDirectory directory(flags.directory, Seconds(flags.valid_seconds));
  RUTILE_RETURN_IF_ERROR(directory.Create(cluster));
  PrintLine("Copy each node's directory to its machine, and start it there:");
  for (const ClusterDirectory::Node& node : cluster.nodes) PrintStartCommand(directory, node.name);
  PrintLine("Then check the cluster:\n  rutile status --wait 1m --credentials " +
            directory.CredentialsOf(ClusterDirectory::kAdmin));
  PrintLine("Keep " + flags.directory +
            " safe: it has the CA's key and the nodes' encryption keys.");
  return {};
}

Status AddSecuredNode(const SetupFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const ClusterDirectory::Node node,
                          ClusterDirectory::ParseNode(flags.name));
  const ClusterDirectory directory(flags.directory, Seconds(flags.valid_seconds));
  RUTILE_RETURN_IF_ERROR(directory.AddNode(node));
  PrintLine("Copy the node's directory to its machine, and start it there:");
  PrintStartCommand(directory, node.name);
  return {};
}

Status IssueToUser(const SetupFlags& flags) {
  if (flags.prefix.empty() && flags.client.keyspace.empty() && !flags.has_all_keys) {
    return Status(Code::kInvalidArgument,
                  "say which keys the user may use: --prefix, --keyspace or --all-keys");
  }
  if (flags.name == ClusterDirectory::kAdmin) {
    return Status(Code::kInvalidArgument, "admin is the first administrator; choose another name");
  }
  const ClusterDirectory directory(flags.directory, Seconds(flags.valid_seconds));
  RUTILE_RETURN_IF_ERROR(ClusterDirectory::CheckName(flags.name));
  ClientFlags admin = flags.client;
  if (admin.tls.empty()) {
    RUTILE_RETURN_IF_ERROR(
        LoadCredentials(directory.CredentialsOf(ClusterDirectory::kAdmin), &admin));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(admin));
  const UserGrant grant{
      .user = flags.name, .right = flags.right, .prefix = flags.prefix, .format = flags.format};
  RUTILE_ASSIGN_OR_RETURN(const bool is_new, AddUserWithGrant(*session, grant));
  if (is_new && posix::IsRegularFile(directory.CredentialsOf(flags.name))) {
    PrintWarning(fmt::format(
        "the earlier certificate of {0} is valid again. If it has leaked, run `rutile access "
        "remove-user {0}`, and choose another name",
        flags.name));
  }
  RUTILE_RETURN_IF_ERROR(directory.AddUser(flags.name));
  PrintLine(directory.CredentialsOf(flags.name));
  return {};
}

Status RenewCertificates(const SetupFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<std::string> paths,
      ClusterDirectory(flags.directory, Seconds(flags.valid_seconds)).Renew(flags.names));
  for (const std::string& path : paths) PrintLine(path);
  return {};
}

CLI::App* AddSetupCommand(CLI::App& parent, const char* name, const char* description,
                          const std::shared_ptr<SetupFlags>& flags,
                          Status (*action)(const SetupFlags&), int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  command->add_option("DIR", flags->directory, "Directory with the cluster's CA and keys")
      ->required();
  command->add_option("--valid-for-seconds", flags->valid_seconds, "Lifetime of the certificates")
      ->check(CLI::Range(std::int64_t{60}, std::int64_t{3'153'600'000}))
      ->capture_default_str();
  OnRun(*command, exit_code, [flags, action] { return action(*flags); });
  return command;
}

}  // namespace

void AddInit(CLI::App& app, int* exit_code) {
  const auto flags = std::make_shared<SetupFlags>();
  CLI::App* command = AddSetupCommand(
      app, "init", "Write the certificates, keys and configuration of a secured cluster", flags,
      InitCluster, exit_code);
  command->add_option("NODES", flags->names, "Nodes as NAME=HOST or NAME=HOST:PORT")
      ->required()
      ->delimiter(',');
  command->add_option("--api-version", flags->api_version, "API version: v1, or v2 for keyspaces")
      ->capture_default_str();
  CLI::Option* certificate = command->add_option(
      "--ca-cert", flags->ca_cert,
      "Existing CA (PEM) to sign with, followed by its root (default: a new CA)");
  certificate->needs(command->add_option("--ca-key", flags->ca_key, "Private key (PEM) of that CA")
                         ->needs(certificate));
  command
      ->add_option(
          "--standby-of", flags->primary,
          "Directory of the cluster that this one is to follow, whose CA and secret it shares")
      ->excludes(certificate);
  command
      ->add_option("--external-storage", flags->backups,
                   "Locations to which the nodes may write backups (default: none)")
      ->type_name("LOCATION,...");
}

void AddCert(CLI::App& app, int* exit_code) {
  CLI::App* cert =
      app.add_subcommand("cert", "Issue and renew certificates with the CA from `rutile init`");
  const auto flags = std::make_shared<SetupFlags>();
  AddSetupCommand(*cert, "add-node", "Write the files of a node that is to join the cluster", flags,
                  AddSecuredNode, exit_code)
      ->add_option("NEW", flags->name, "Node as NAME=HOST or NAME=HOST:PORT")
      ->required();
  AddSetupCommand(*cert, "renew",
                  "Renew certificates, and print the files to copy to their holders", flags,
                  RenewCertificates, exit_code)
      ->add_option("NAMES", flags->names, "Nodes and users (default: all)");
  CLI::App* issue = AddSetupCommand(
      *cert, "issue",
      "Add a user with a certificate and a permission, and print its credentials file", flags,
      IssueToUser, exit_code);
  issue->add_option("USER", flags->name, "Name of the user and of its role")->required();
  CLI::Option* prefix =
      issue->add_option("--prefix", flags->prefix, "Key prefix that the user may use");
  CLI::Option* keyspace =
      issue->add_option("--keyspace", flags->client.keyspace, "Keyspace that the user may use");
  issue->add_flag("--all-keys", flags->has_all_keys, "Let the user use all keys, as TiDB must")
      ->excludes(prefix)
      ->excludes(keyspace);
  issue->add_option("--right", flags->right, "Permission to grant")
      ->check(CLI::IsMember({"read", "write", "admin", "backup"}))
      ->capture_default_str();
  AddCredentialsOption(*issue, "--credentials",
                       "Credentials file of an administrator (default: that of admin in DIR)",
                       /*endpoint=*/nullptr, &flags->client);
  AddFormat(*issue, &flags->format, "--prefix");
}

}  // namespace rutile::cmd
