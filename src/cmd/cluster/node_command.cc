#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.h"
#include "cmd/client_session.h"
#include "cmd/cluster/cluster_health.h"
#include "cmd/cluster/cluster_table.h"
#include "cmd/commands.h"
#include "cmd/session_command.h"
#include "env/posix/posix_clock.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

constexpr Duration kPollInterval = Seconds(1);
constexpr Duration kReportInterval = Seconds(10);
// Waiting fails if the cluster is unreachable for this long.
constexpr Duration kUnreachableTimeout = Seconds(60);
// The rate is averaged over this window, because regions move one after another.
constexpr Duration kRateWindow = Seconds(60);

struct NodeFlags {
  ClientFlags client = {};
  std::string node = {};
  std::string replacement = {};
  std::uint64_t replicas = 0;
  std::optional<std::int64_t> wait_seconds = {};  // If unset, the command waits until it is done.
  bool as_json = false;
  bool is_dry_run = false;
};

Result<std::string> FetchCluster(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(auto response, session.CallPlacement<StatusResponse>(
                                             "/rutile.Node/Cluster", StatusRequest()));
  return std::move(*response.mutable_json());
}

Status SetNode(ClientSession& session, const SetNodeRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          session.CallPlacement<SetNodeResponse>("/rutile.Node/SetNode", request));
  if (response.error().empty()) return {};
  return Status(response.try_again() ? Code::kUnavailable : Code::kFailedPrecondition,
                response.error());
}

Status SetState(ClientSession& session, const std::string& node, SetNodeRequest::State state) {
  SetNodeRequest request;
  request.set_node(node);
  request.set_state(state);
  return SetNode(session, request);
}

// Waits until a node has given up its leaders or regions. It polls the cluster state and prints the
// progress. It only watches: the operation continues if the command exits.
class ProgressWatcher {
 public:
  // Describes what the node still has to give up, or returns nullopt when it is done. The argument
  // is nullopt if the node is no longer in the cluster.
  using DescribeRemaining =
      std::function<std::optional<std::string>(const std::optional<NodeSummary>&)>;

  ProgressWatcher(ClientSession& session, const NodeFlags& flags,
                  DescribeRemaining describe_remaining)
      : session_(session),
        flags_(flags),
        describe_remaining_(std::move(describe_remaining)),
        started_at_(clock_.Now()) {}

  // Returns kDeadlineExceeded if --wait-seconds expires first. The operation continues in that
  // case.
  Status Run() {
    while (true) {
      const Result<std::string> cluster = FetchCluster(session_);
      const Instant now = clock_.Now();
      if (cluster.ok()) {
        last_response_at_ = now;
        const std::optional<NodeSummary> summary = FindNodeSummary(cluster.value(), flags_.node);
        const std::optional<std::string> remaining = describe_remaining_(summary);
        if (!remaining) return {};
        if (summary) ReportProgress(*summary, *remaining, now);
      } else if (now - last_response_at_ > kUnreachableTimeout) {
        return Status(cluster.status())
            .WithContext("the operation continues, but its progress cannot be read");
      }
      if (flags_.wait_seconds && now - started_at_ >= Seconds(*flags_.wait_seconds)) {
        if (*flags_.wait_seconds == 0) return {};
        return Status(Code::kDeadlineExceeded,
                      "the operation has not finished and continues in the background; see `rutile "
                      "node list`" +
                          FormatBlocker());
      }
      std::this_thread::sleep_for(kPollInterval);
    }
  }

 private:
  void ReportProgress(const NodeSummary& summary, const std::string& remaining, Instant now) {
    byte_samples_.emplace_back(now, summary.bytes);
    while (now - byte_samples_.front().first > kRateWindow) byte_samples_.pop_front();
    if (summary.stuck != stuck_) {
      stuck_ = summary.stuck;
      for (const NodeSummary::Stuck& one : stuck_) {
        std::printf("region %llu does not move: %s\n", static_cast<unsigned long long>(one.region),
                    one.why.c_str());
      }
      std::fflush(stdout);
    }
    removal_waits_ = summary.removal_waits;
    if (last_report_at_ && now - *last_report_at_ < kReportInterval) return;
    last_report_at_ = now;
    std::printf("%s: %s left%s\n", flags_.node.c_str(), remaining.c_str(),
                FormatRate(summary, now).c_str());
    if (!removal_waits_.empty()) {
      std::printf("%s is not removed yet: %s\n", flags_.node.c_str(), removal_waits_.c_str());
    }
    std::fflush(stdout);
  }

  // Returns the last known reason for the delay, as the end of an error message.
  std::string FormatBlocker() const {
    if (stuck_.empty()) return removal_waits_.empty() ? "" : ": " + removal_waits_;
    return fmt::format(": region {} does not move because {}", stuck_.front().region,
                       stuck_.front().why);
  }

  // Returns the rate and the estimated time remaining, or an empty string if nothing has moved.
  std::string FormatRate(const NodeSummary& summary, Instant now) const {
    const auto& [since, bytes] = byte_samples_.front();
    const double seconds = ToSeconds(now - since);
    if (bytes <= summary.bytes || seconds <= 0) return {};
    const double rate = static_cast<double>(bytes - summary.bytes) / seconds;
    const auto eta_seconds = static_cast<std::uint64_t>(static_cast<double>(summary.bytes) / rate);
    return fmt::format(", {}/s, about {} s to go",
                       FormatRoundedSize(static_cast<std::uint64_t>(rate)), eta_seconds);
  }

  ClientSession& session_;
  const NodeFlags& flags_;
  const DescribeRemaining describe_remaining_;
  const posix::PosixClock clock_;
  const Instant started_at_;
  Instant last_response_at_ = started_at_;
  // The node's data size at each poll within kRateWindow.
  std::deque<std::pair<Instant, std::uint64_t>> byte_samples_;
  std::vector<NodeSummary::Stuck> stuck_;
  std::string removal_waits_;
  std::optional<Instant> last_report_at_;
};

std::optional<std::string> DescribeLeaders(const std::optional<NodeSummary>& node) {
  if (!node || node->leaders == 0) return std::nullopt;
  return fmt::format("{} leaders", node->leaders);
}

std::optional<std::string> DescribeReplicas(const std::optional<NodeSummary>& node) {
  if (!node) return std::nullopt;
  return fmt::format("{} regions with {}{}", node->regions, FormatRoundedSize(node->bytes),
                     node->is_placement_member ? " and a part of placement" : "");
}

Status NoSuchNode(const std::string& node) {
  return Status(Code::kNotFound, "there is no node " + node + "; see `rutile node list`");
}

Status Drain(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::DRAINING));
  return ProgressWatcher(session, flags, DescribeLeaders).Run();
}

Status Remove(const NodeFlags& flags, ClientSession& session) {
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const std::string cluster, FetchCluster(session));
    const auto replicas = DescribeReplicas(FindNodeSummary(cluster, flags.node));
    if (!replicas) return NoSuchNode(flags.node);
    return PrintDryRun("remove " + flags.node + ", if other nodes can take its " + *replicas);
  }
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::LEAVING));
  return ProgressWatcher(session, flags, DescribeReplicas).Run();
}

Status SetReplicaCount(const NodeFlags& flags, ClientSession& session) {
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const std::string cluster, FetchCluster(session));
    return PrintDryRun(fmt::format("keep {} replicas of each region instead of {}", flags.replicas,
                                   ParseJson<nlohmann::json>(cluster)["replicas"].dump()));
  }
  SetNodeRequest request;
  request.set_replicas(flags.replicas);
  return SetNode(session, request);
}

// Waits for the new node to join, then removes the old one.
Status Replace(const NodeFlags& flags, ClientSession& session) {
  if (flags.node == flags.replacement) {
    return Status(Code::kInvalidArgument,
                  "to replace a node under the same name, stop it and start an empty one with "
                  "`rutile serve --name " +
                      flags.node + " --join ADDRESS`; no command is needed");
  }
  const posix::PosixClock clock;
  const Instant started_at = clock.Now();
  for (bool has_printed = false;; has_printed = true) {
    RUTILE_ASSIGN_OR_RETURN(const std::string cluster, FetchCluster(session));
    if (!FindNodeSummary(cluster, flags.node)) return NoSuchNode(flags.node);
    if (flags.is_dry_run || FindNodeSummary(cluster, flags.replacement))
      return Remove(flags, session);
    if (flags.wait_seconds && clock.Now() - started_at >= Seconds(*flags.wait_seconds)) {
      return Status(Code::kNotFound, "node " + flags.replacement +
                                         " has not joined; start it with `rutile serve --join`");
    }
    if (!has_printed) {
      std::printf("waiting for node %s to join: start it with `rutile serve --name %s --join %s`\n",
                  flags.replacement.c_str(), flags.replacement.c_str(),
                  flags.client.EndpointList().front().c_str());
      std::fflush(stdout);
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

using NodeAction = Status (*)(const NodeFlags&, ClientSession&);

// Unlike FetchCluster(), this works without a placement leader.
Result<std::string> FetchClusterFromPrimary(ClientSession& session, const ClientFlags& flags,
                                            const ClusterHealth& cluster) {
  const std::vector<std::string> addresses =
      cluster.primary ? std::vector{cluster.members[*cluster.primary].address}
                      : flags.EndpointList();
  Status last;
  for (const Result<std::string>& answer :
       session.CallAll(addresses, "/rutile.Node/Cluster", "", Milliseconds(flags.timeout_ms))) {
    StatusResponse response;
    if (answer.ok() && response.ParseFromString(answer.value())) return response.json();
    last =
        answer.ok() ? Status(Code::kInternal, "cannot parse the list of nodes") : answer.status();
  }
  return last;
}

int List(NodeFlags flags) {
  flags.client.allows_mixed_clusters = true;
  const auto session = ClientSession::Open(flags.client);
  if (!session.ok()) return Fail(session.status());
  const Result<ClusterHealth> verdict =
      FetchHealth(*session.value(), flags.client, {.is_brief = true});
  if (!verdict.ok()) return FailWithoutVerdict(verdict.status());
  const Result<std::string> cluster =
      FetchClusterFromPrimary(*session.value(), flags.client, verdict.value());
  if (!cluster.ok()) return Fail(cluster.status());
  const node::Health& health = verdict.value().health;
  if (flags.as_json) {
    PrintLine(WithHealth(cluster.value(), health));
  } else {
    PrintCluster(cluster.value(), FindNodeVersions(verdict.value().members));
    PrintHealth(health, DescribeWarnings(health));
  }
  return ExitCodeOf(health);
}

}  // namespace

void AddNode(CLI::App& app, int* exit_code) {
  CLI::App* node = app.add_subcommand("node", "List, drain, decommission and replace nodes");
  node->require_subcommand(1);
  const auto flags = std::make_shared<NodeFlags>();
  const auto add = [&](const char* name, const char* what, NodeAction action) {
    const auto run = [flags, action](ClientSession& session) {
      Status status = action(*flags, session);
      if (status.ok() && !flags->is_dry_run) PrintLine("done");
      return status;
    };
    return AddSessionCommand(*node, name, what, &flags->client, nullptr, run, exit_code);
  };
  const auto add_node_argument = [&](CLI::App* command) {
    command->add_option("NODE", flags->node, "Name, address or store id of the node")->required();
    return command;
  };
  const auto add_wait_option = [&](CLI::App* command) {
    command
        ->add_option(
            "--wait-seconds", flags->wait_seconds,
            "Maximum time to wait for completion; 0 returns immediately (default: no limit)")
        ->check(CLI::NonNegativeNumber);
  };

  CLI::App* list = node->add_subcommand(
      "list", "List nodes, their data and replica moves in progress; exits with 4 if unhealthy");
  flags->client.AddTo(*list);
  list->add_flag("--json", flags->as_json, "Print JSON");
  list->callback([flags, exit_code] { *exit_code = List(*flags); });

  add_wait_option(add_node_argument(
      add("drain", "Move all leaders off a node, for example before maintenance", Drain)));
  add_wait_option(add_node_argument(add(
      "remove", "Decommission a node: move its replicas to other nodes, then remove it", Remove)));
  CLI::App* replace = add_node_argument(
      add("replace", "Wait for a new node to join, then decommission the old one", Replace));
  replace->add_option("BY", flags->replacement, "Name of the new node")->required();
  add_wait_option(replace);
  add_node_argument(add("resume", "Cancel the drain or decommissioning of a node",
                        [](const NodeFlags& given, ClientSession& session) {
                          return SetState(session, given.node, SetNodeRequest::SERVING);
                        }));
  CLI::App* replicas = add("replicas", "Set the number of replicas per region", SetReplicaCount);
  for (CLI::App* command : {node->get_subcommand("remove"), replace, replicas}) {
    AddDryRun(*command, &flags->is_dry_run);
  }
  replicas
      ->add_option(
          "COUNT", flags->replicas,
          "Replicas per region. 3 replicas survive the loss of one node, 5 of two and 7 of three")
      ->check(CLI::IsMember({1, 3, 5, 7}))
      ->required();
}

}  // namespace rutile::cmd
