#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "cmd/client_session.h"
#include "cmd/cluster/cluster_health.h"
#include "cmd/cluster/cluster_table.h"
#include "cmd/commands.h"
#include "env/posix/posix_clock.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

constexpr Duration kLookEvery = Seconds(1);
constexpr Duration kSayEvery = Seconds(10);
constexpr Duration kPatience = Seconds(60);  // While the cluster does not answer.
// Over so long the rate is measured: regions go one after the other.
constexpr Duration kRateOver = Seconds(60);

struct NodeFlags {
  ClientFlags client = {};
  std::string node = {};
  std::string other = {};
  std::uint64_t replicas = 0;
  std::optional<std::int64_t> wait_seconds = {};  // Nothing: until it is done.
  bool as_json = false;
};

Result<std::string> AskForCluster(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(auto response,
                          session.Ask<StatusResponse>("/rutile.Node/Cluster", StatusRequest()));
  return std::move(*response.mutable_json());
}

Status SetNode(ClientSession& session, const SetNodeRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          session.Ask<SetNodeResponse>("/rutile.Node/SetNode", request));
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

// Says how far it is while a node gives away what it has, until it has none of it.
class Follower {
 public:
  // What is left to give; nothing: all is done.
  using Left = std::function<std::optional<std::string>(const std::optional<NodeRest>&)>;

  Follower(ClientSession& session, const NodeFlags& flags, Left left)
      : session_(session), flags_(flags), left_(std::move(left)), began_(clock_.Now()) {}

  // kDeadlineExceeded: it goes on, but nobody waits any more.
  Status Run() {
    while (true) {
      const Result<std::string> cluster = AskForCluster(session_);
      const Instant now = clock_.Now();
      if (cluster.ok()) {
        heard_ = now;
        const std::optional<NodeRest> rest = FindRest(cluster.value(), flags_.node);
        const std::optional<std::string> left = left_(rest);
        if (!left) return {};
        if (rest) Say(*rest, *left, now);
      } else if (now - heard_ > kPatience) {
        return Status(cluster.status()).WithContext("it goes on, but nobody says how far it is");
      }
      if (flags_.wait_seconds && now - began_ >= Seconds(*flags_.wait_seconds)) {
        if (*flags_.wait_seconds == 0) return {};
        return Status(Code::kDeadlineExceeded,
                      "it is not done yet, and goes on; see `rutile node list`" + Obstacle());
      }
      std::this_thread::sleep_for(kLookEvery);
    }
  }

 private:
  void Say(const NodeRest& rest, const std::string& left, Instant now) {
    seen_.emplace_back(now, rest.bytes);
    while (now - seen_.front().first > kRateOver) seen_.pop_front();
    if (rest.stuck != stuck_) {
      stuck_ = rest.stuck;
      for (const NodeRest::Stuck& one : stuck_) {
        std::printf("region %llu does not move: %s\n", static_cast<unsigned long long>(one.region),
                    one.why.c_str());
      }
      std::fflush(stdout);
    }
    removal_waits_ = rest.removal_waits;
    if (said_ && now - *said_ < kSayEvery) return;
    said_ = now;
    std::printf("%s: %s left%s\n", flags_.node.c_str(), left.c_str(), Pace(rest, now).c_str());
    if (!removal_waits_.empty()) {
      std::printf("%s is not removed yet: %s\n", flags_.node.c_str(), removal_waits_.c_str());
    }
    std::fflush(stdout);
  }

  // Returns the last known reason for the delay, as the end of an error message.
  std::string Obstacle() const {
    if (stuck_.empty()) return removal_waits_.empty() ? "" : ": " + removal_waits_;
    return fmt::format(": region {} does not move because {}", stuck_.front().region,
                       stuck_.front().why);
  }

  std::string Pace(const NodeRest& rest, Instant now) const {
    const auto& [since, bytes] = seen_.front();
    const double seconds = ToSeconds(now - since);
    if (bytes <= rest.bytes || seconds <= 0) return {};
    const double rate = static_cast<double>(bytes - rest.bytes) / seconds;
    const auto to_go = static_cast<std::uint64_t>(static_cast<double>(rest.bytes) / rate);
    return fmt::format(", {}/s, about {} s to go", FormatSize(static_cast<std::uint64_t>(rate)),
                       to_go);
  }

  ClientSession& session_;
  const NodeFlags& flags_;
  const Left left_;
  const posix::PosixClock clock_;
  const Instant began_;
  Instant heard_ = began_;
  std::deque<std::pair<Instant, std::uint64_t>> seen_;
  std::vector<NodeRest::Stuck> stuck_;
  std::string removal_waits_;
  std::optional<Instant> said_;
};

Status Drain(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::DRAINING));
  return Follower(session, flags,
                  [](const std::optional<NodeRest>& rest) {
                    std::optional<std::string> left;
                    if (rest && rest->leaders > 0) left = fmt::format("{} leaders", rest->leaders);
                    return left;
                  })
      .Run();
}

Status Remove(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::LEAVING));
  return Follower(session, flags,
                  [](const std::optional<NodeRest>& rest) {
                    std::optional<std::string> left;
                    if (rest) {
                      left = fmt::format("{} regions with {}{}", rest->regions,
                                         FormatSize(rest->bytes),
                                         rest->runs_placement ? " and a part of placement" : "");
                    }
                    return left;
                  })
      .Run();
}

// A new node takes the place of an old one.
Status Replace(const NodeFlags& flags, ClientSession& session) {
  if (flags.node == flags.other) {
    return Status(Code::kInvalidArgument,
                  "to replace a node under the same name, stop it and start an empty one with "
                  "`rutile serve --name " +
                      flags.node + " --join ADDRESS`; no command is needed");
  }
  const posix::PosixClock clock;
  const Instant began = clock.Now();
  for (bool is_told = false;; is_told = true) {
    RUTILE_ASSIGN_OR_RETURN(const std::string cluster, AskForCluster(session));
    if (!FindRest(cluster, flags.node)) {
      return Status(Code::kNotFound, "there is no node " + flags.node + "; see `rutile node list`");
    }
    if (FindRest(cluster, flags.other)) return Remove(flags, session);
    if (flags.wait_seconds && clock.Now() - began >= Seconds(*flags.wait_seconds)) {
      return Status(Code::kNotFound,
                    "node " + flags.other + " has not joined; start it with `rutile serve --join`");
    }
    if (!is_told) {
      std::printf("waits for node %s to join: start it with `rutile serve --name %s --join %s`\n",
                  flags.other.c_str(), flags.other.c_str(),
                  flags.client.EndpointList().front().c_str());
      std::fflush(stdout);
    }
    std::this_thread::sleep_for(kLookEvery);
  }
}

using NodeAction = std::function<Status(const NodeFlags&, ClientSession&)>;

int Run(const NodeFlags& flags, const NodeAction& action) {
  const auto session = ClientSession::Open(flags.client);
  if (!session.ok()) return Fail(session.status());
  const Status status = action(flags, *session.value());
  if (!status.ok()) return Fail(status);
  std::printf("done\n");
  return kExitOk;
}

// Unlike AskForCluster(), this needs no leader of placement.
Result<std::string> AskPrimaryForCluster(ClientSession& session, const ClientFlags& flags,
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
        answer.ok() ? Status(Code::kInternal, "the list of nodes cannot be read") : answer.status();
  }
  return last;
}

int List(NodeFlags flags) {
  flags.client.allows_mixed_clusters = true;
  const auto session = ClientSession::Open(flags.client);
  if (!session.ok()) return Fail(session.status());
  const Result<ClusterHealth> verdict =
      AskHealth(*session.value(), flags.client, {.is_brief = true});
  if (!verdict.ok()) return FailWithoutVerdict(verdict.status());
  const Result<std::string> cluster =
      AskPrimaryForCluster(*session.value(), flags.client, verdict.value());
  if (!cluster.ok()) return Fail(cluster.status());
  const node::Health& health = verdict.value().health;
  if (flags.as_json) {
    PrintLine(WithHealth(cluster.value(), health));
  } else {
    PrintCluster(cluster.value());
    PrintHealth(health, DescribeWarnings(health));
  }
  return ExitCodeOf(health);
}

}  // namespace

void AddNode(CLI::App& app, int* exit_code) {
  CLI::App* node = app.add_subcommand("node", "The nodes of the cluster, and what becomes of them");
  node->require_subcommand(1);
  const auto flags = std::make_shared<NodeFlags>();
  const auto add = [&](const std::string& name, const std::string& what, NodeAction action) {
    CLI::App* command = node->add_subcommand(name, what);
    flags->client.AddTo(*command);
    command->callback(
        [flags, exit_code, action = std::move(action)] { *exit_code = Run(*flags, action); });
    return command;
  };
  const auto of_node = [&](CLI::App* command) {
    command->add_option("NODE", flags->node, "Its name, address or store id")->required();
    return command;
  };
  const auto wait = [&](CLI::App* command) {
    command
        ->add_option("--wait-seconds", flags->wait_seconds,
                     "How long to wait at most (0: not at all; default: until it is done)")
        ->check(CLI::NonNegativeNumber);
  };

  CLI::App* list = node->add_subcommand(
      "list", "Nodes with what they have, what is being moved and why; exit code 4 if unhealthy");
  flags->client.AddTo(*list);
  list->add_flag("--json", flags->as_json, "As JSON");
  list->callback([flags, exit_code] { *exit_code = List(*flags); });

  wait(of_node(add("drain", "Has a node lead nothing, before it is stopped for a while", Drain)));
  wait(of_node(add("remove", "Empties a node, says how far it is, and removes it", Remove)));
  CLI::App* replace =
      of_node(add("replace", "Removes a node when another one has joined", Replace));
  replace->add_option("BY", flags->other, "Name of the new node")->required();
  wait(replace);
  of_node(add("resume", "Takes back that a node is to be drained or removed",
              [](const NodeFlags& given, ClientSession& session) {
                return SetState(session, given.node, SetNodeRequest::SERVING);
              }));
  CLI::App* replicas = add("replicas", "Says on how many nodes each region is to be",
                           [](const NodeFlags& given, ClientSession& session) {
                             SetNodeRequest request;
                             request.set_replicas(given.replicas);
                             return SetNode(session, request);
                           });
  replicas->add_option("COUNT", flags->replicas, "An odd number: so many survive the loss of half")
      ->check(CLI::IsMember({1, 3, 5, 7}))
      ->required();
}

}  // namespace rutile::cmd
