// Implements `rutile debug-bundle`, which collects the diagnostics of all nodes into one archive.

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <array>
#include <filesystem>
#include <map>
#include <memory>

#include "cmd/cluster/event_reader.h"
#include "cmd/commands.h"
#include "env/posix/posix_files.h"
#include "monitoring/events/query.h"
#include "proto/rutile/node.pb.h"
#include "proto/rutile/operator.pb.h"
#include "transport/message_text.h"

namespace rutile::cmd {
namespace {

struct BundleFlags {
  ClientFlags client = {};
  std::string out = "rutile-debug.tar.gz";
  std::uint32_t profile_seconds = 5;
};

// Maps each path in the archive to the file's contents.
using BundleFiles = std::map<std::string, std::string>;

// Names come from the nodes, so they must not be interpreted as paths.
std::string SanitizeFileName(std::string name) {
  std::ranges::replace(name, '/', '_');
  return name.find_first_not_of('.') == std::string::npos ? "_" + name : name;
}

// Calls `method` on all nodes. `on_response` receives each response and a function that adds a file
// to that node's directory. Nodes that fail are listed in missing.txt.
template <class Response, class OnResponse>
Status Collect(ClientSession& session, const BundleFlags& flags, const std::string& method,
               const std::string& request, BundleFiles* files, const OnResponse& on_response) {
  const Duration timeout = Milliseconds(flags.client.timeout_ms) + Seconds(flags.profile_seconds);
  RUTILE_ASSIGN_OR_RETURN(const std::vector<admin::MemberResponse> nodes,
                          session.members().CallAll(method, request, timeout));
  for (const admin::MemberResponse& node : nodes) {
    Response response;
    if (node.bytes.ok() && response.ParseFromString(node.bytes.value())) {
      on_response(response, [&](const std::string& name, const std::string& bytes) {
        (*files)[SanitizeFileName(node.name) + "/" + SanitizeFileName(name)] = bytes;
      });
    } else {
      (*files)["missing.txt"] += node.name + ": " + node.bytes.status().ToString() + "\n";
    }
  }
  return {};
}

void CollectEvents(ClientSession& session, BundleFiles* files) {
  monitoring::EventCursor cursor;
  const Result<std::vector<ClusterEvent>> events = ReadNewEvents(session, &cursor);
  if (!events.ok()) {
    (*files)["missing.txt"] += "events: " + events.status().ToString() + "\n";
    return;
  }
  for (const ClusterEvent& event : events.value()) {
    (*files)["events.txt"] += monitoring::EventLine(event) + "\n";
    (*files)["events.jsonl"] += monitoring::EventJson(event) + "\n";
  }
}

Result<BundleFiles> CollectAll(BundleFlags flags) {
  flags.client.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const Duration patience = std::min(Seconds(2), session->timeout());
  const std::vector<std::uint64_t> before = session->ReadClusterIds(patience);
  BundleFiles files;
  StatusRequest status;
  status.set_brief(true);
  for (const auto& [method, file] : {std::pair("/rutile.Node/Status", "status.json"),
                                     std::pair("/rutile.Node/Cluster", "cluster.json")}) {
    RUTILE_RETURN_IF_ERROR(
        Collect<StatusResponse>(*session, flags, method, status.SerializeAsString(), &files,
                                [name = file](const StatusResponse& response, const auto& add) {
                                  add(name, response.json());
                                }));
  }
  RUTILE_RETURN_IF_ERROR(
      Collect<GetSettingsResponse>(*session, flags, "/rutile.Operator/GetSettings", "", &files,
                                   [](const GetSettingsResponse& response, const auto& add) {
                                     add("settings.txt", transport::MessageText(response));
                                   }));
  DiagnoseRequest diagnose;
  diagnose.set_profile_seconds(flags.profile_seconds);
  RUTILE_RETURN_IF_ERROR(Collect<DiagnoseResponse>(
      *session, flags, "/rutile.Operator/Diagnose", diagnose.SerializeAsString(), &files,
      [](const DiagnoseResponse& response, const auto& add) {
        for (const auto& [name, bytes] : response.files()) add(name, bytes);
      }));
  const auto may_be_same = [](auto a, auto b) { return a == b || a == 0 || b == 0; };
  if (!std::ranges::equal(before, session->ReadClusterIds(patience), may_be_same)) {
    return Status(
        Code::kFailedPrecondition,
        flags.client.endpoints +
            " belongs to another cluster now; no bundle was written, so run the command again");
  }
  CollectEvents(*session, &files);
  return files;
}

Status WriteTarball(const BundleFiles& files, const std::string& scratch, const std::string& out) {
  posix::PosixFileSystem directory(scratch + "/rutile-debug");
  for (const auto& [path, bytes] : files) {
    const std::size_t slash = path.find('/');
    RUTILE_RETURN_IF_ERROR(
        directory.CreateDirectories(slash == std::string::npos ? "." : path.substr(0, slash)));
    RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, directory.Create(path));
    RUTILE_RETURN_IF_ERROR(file->WriteAt(0, bytes));
  }
  // Without --force-local, tar takes a name with a colon for a file on a remote host.
  std::array<std::string, 7> command_line = {"tar", "--force-local", "-czf",        out,
                                             "-C",  scratch,         "rutile-debug"};
  std::array<char*, command_line.size() + 1> arguments = {};
  std::ranges::transform(command_line, arguments.begin(),
                         [](std::string& word) { return word.data(); });
  pid_t child = 0;
  int wait_status = 0;
  if (::posix_spawnp(&child, "tar", nullptr, nullptr, arguments.data(), environ) == 0 &&
      ::waitpid(child, &wait_status, 0) == child && wait_status == 0) {
    return {};
  }
  return Status(Code::kFailedPrecondition, "tar could not write " + out);
}

Status MakeBundle(const BundleFlags& flags) {
  std::error_code ignored;
  if (std::filesystem::exists(flags.out, ignored)) {
    return Status(Code::kAlreadyExists, flags.out + " already exists; choose another --out");
  }
  RUTILE_ASSIGN_OR_RETURN(const BundleFiles files, CollectAll(flags));
  std::string scratch = flags.out + ".XXXXXX";
  if (::mkdtemp(scratch.data()) == nullptr) {
    return Status(Code::kInvalidArgument, "--out " + flags.out + ": " + std::strerror(errno));
  }
  const Status packed = WriteTarball(files, scratch, flags.out);
  std::filesystem::remove_all(scratch, ignored);
  RUTILE_RETURN_IF_ERROR(packed);
  if (files.contains("missing.txt")) PrintLine("not in it:\n" + files.at("missing.txt"));
  PrintLine(flags.out + " is written. It contains keys, but no values or secrets");
  return {};
}

}  // namespace

void AddDebugBundle(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "debug-bundle",
      "Collect the status, settings, metrics, logs and profiles of all nodes into one archive");
  const auto flags = std::make_shared<BundleFlags>();
  flags->client.AddTo(*command);
  command->add_option("--out", flags->out, "Path of the .tar.gz archive to write")
      ->capture_default_str();
  command
      ->add_option("--profile-seconds", flags->profile_seconds,
                   "Duration of the CPU profile; 0 disables it")
      ->check(CLI::Range(0, 300))
      ->capture_default_str();
  OnRun(*command, exit_code, [flags] { return MakeBundle(*flags); });
}

}  // namespace rutile::cmd
