#include "admin/node_admin.h"

#include <fmt/core.h>

#include <deque>
#include <vector>

#include "base/units.h"
#include "client/routing/placement_client.h"
#include "proto/rutile/node.pb.h"

namespace rutile::admin {
namespace {

constexpr Duration kNodePollInterval = Seconds(1);
constexpr Duration kReportInterval = Seconds(10);
// Waiting fails if the cluster is unreachable for this long.
constexpr Duration kUnreachableTimeout = Seconds(60);
// The rate is averaged over this window, because regions move one after another.
constexpr Duration kRateWindow = Seconds(60);

Status SetNode(job::Cluster& cluster, const SetNodeRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto response, cluster.CallPlacementLeader<SetNodeResponse>(
                                                   "/rutile.Node/SetNode", request));
  if (response.error().empty()) return {};
  return {response.try_again() ? Code::kUnavailable : Code::kFailedPrecondition, response.error()};
}

Status SetState(job::Cluster& cluster, const std::string& node, SetNodeRequest::State state) {
  SetNodeRequest request;
  request.set_node(node);
  request.set_state(state);
  return SetNode(cluster, request);
}

// Polls the cluster and reports the progress, until a node has given up its leaders or regions.
class ProgressWatcher {
 public:
  // Describes what the node still has to give up, or returns an empty string when it is done.
  using DescribeRemaining = std::string (*)(const node::ListedNode& node);

  ProgressWatcher(const Members& members, const NodeAdmin::Options& options, std::string node,
                  DescribeRemaining describe)
      : members_(members),
        options_(options),
        node_(std::move(node)),
        describe_remaining_(describe) {}

  Status Run() {
    job::Process& process = members_.cluster().process();
    const Instant started_at = process.Now();
    Instant last_response_at = started_at;
    while (true) {
      const Result<node::ClusterStatus> cluster = members_.FetchCluster();
      if (client::IsOtherCluster(cluster.status())) return cluster.status();
      const Instant now = process.Now();
      if (cluster.ok()) {
        last_response_at = now;
        const node::ListedNode* node = cluster.value().Find(node_);
        if (node == nullptr || describe_remaining_(*node).empty()) return {};
        ReportProgress(*node, now);
      } else if (now - last_response_at > kUnreachableTimeout) {
        return cluster.status().WithContext(
            "the operation continues, but its progress cannot be read");
      }
      if (options_.wait && now - started_at >= *options_.wait) {
        if (*options_.wait == Duration()) return {};
        return {Code::kDeadlineExceeded,
                "the operation has not finished and continues in the background; see `rutile node "
                "list`" +
                    FormatBlocker()};
      }
      RUTILE_RETURN_IF_ERROR(process.Sleep(kNodePollInterval));
    }
  }

 private:
  void ReportProgress(const node::ListedNode& node, Instant now) {
    byte_samples_.emplace_back(now, node.bytes);
    while (now - byte_samples_.front().first > kRateWindow) byte_samples_.pop_front();
    if (std::exchange(stuck_, node.stuck) != node.stuck) {
      for (const node::StuckRegion& one : stuck_) {
        options_.on_progress("region " + ToString(one.region) + " does not move: " + one.why);
      }
    }
    removal_waits_ = node.removal_waits.value_or("");
    if (last_report_at_ && now - *last_report_at_ < kReportInterval) return;
    last_report_at_ = now;
    options_.on_progress(node_ + ": " + describe_remaining_(node) + " left" + FormatRate());
    if (!removal_waits_.empty())
      options_.on_progress(node_ + " is not removed yet: " + removal_waits_);
  }

  // Returns the last known reason for the delay, as the end of an error message.
  std::string FormatBlocker() const {
    if (stuck_.empty()) return removal_waits_.empty() ? "" : ": " + removal_waits_;
    return fmt::format(": region {} does not move because {}", stuck_[0].region.value(),
                       stuck_[0].why);
  }

  // Returns the rate and the estimated time remaining, or an empty string if nothing has moved.
  std::string FormatRate() const {
    const auto& [now, left] = byte_samples_.back();
    const auto& [since, bytes] = byte_samples_.front();
    const double seconds = ToSeconds(now - since);
    if (bytes <= left || seconds <= 0) return {};
    const double rate = static_cast<double>(bytes - left) / seconds;
    const auto eta_seconds = static_cast<std::uint64_t>(static_cast<double>(left) / rate);
    return fmt::format(", {}/s, about {} s to go",
                       FormatRoundedSize(static_cast<std::uint64_t>(rate)), eta_seconds);
  }

  const Members& members_;
  const NodeAdmin::Options& options_;
  const std::string node_;
  const DescribeRemaining describe_remaining_;
  // The node's data size at each poll within kRateWindow.
  std::deque<std::pair<Instant, std::uint64_t>> byte_samples_;
  std::vector<node::StuckRegion> stuck_;
  std::string removal_waits_;
  std::optional<Instant> last_report_at_;
};

std::string DescribeLeaders(const node::ListedNode& node) {
  return node.leaders == 0 ? "" : fmt::format("{} leaders", node.leaders);
}

}  // namespace

std::string DescribeReplicas(const node::ListedNode& node) {
  return fmt::format("{} regions with {}{}", node.regions, FormatRoundedSize(node.bytes),
                     node.is_placement_member ? " and a part of placement" : "");
}

Status CheckReplacement(const std::string& node, const std::string& replacement) {
  if (node != replacement) return {};
  return {Code::kInvalidArgument,
          "to replace a node under the same name, stop it and start an empty one with `rutile "
          "serve --name " +
              node + " --join ADDRESS`; no command is needed"};
}

Status NodeAdmin::Drain(const std::string& node) const {
  RUTILE_RETURN_IF_ERROR(SetState(members_.cluster(), node, SetNodeRequest::DRAINING));
  return ProgressWatcher(members_, options_, node, DescribeLeaders).Run();
}

Status NodeAdmin::Remove(const std::string& node) const {
  RUTILE_RETURN_IF_ERROR(SetState(members_.cluster(), node, SetNodeRequest::LEAVING));
  return ProgressWatcher(members_, options_, node, DescribeReplicas).Run();
}

Status NodeAdmin::Replace(const std::string& node, const std::string& replacement) const {
  RUTILE_RETURN_IF_ERROR(CheckReplacement(node, replacement));
  job::Process& process = members_.cluster().process();
  const Instant started_at = process.Now();
  for (bool is_first = true;; is_first = false) {
    RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, members_.FetchCluster());
    if (cluster.Find(node) == nullptr) return NoSuchNode(node);
    if (cluster.Find(replacement) != nullptr) return Remove(node);
    if (options_.wait && process.Now() - started_at >= *options_.wait) {
      return {Code::kNotFound,
              "node " + replacement + " has not joined; start it with `rutile serve --join`"};
    }
    if (is_first) {
      options_.on_progress(fmt::format(
          "waiting for node {0} to join: start it with `rutile serve --name {0} --join {1}`, "
          "or in a secured cluster with the files from `rutile cert add-node`",
          replacement, members_.endpoints().front()));
    }
    RUTILE_RETURN_IF_ERROR(process.Sleep(kNodePollInterval));
  }
}

Status NodeAdmin::Resume(const std::string& node) const {
  return SetState(members_.cluster(), node, SetNodeRequest::SERVING);
}

Status NodeAdmin::SetReplicas(std::uint64_t replicas) const {
  SetNodeRequest request;
  request.set_replicas(replicas);
  return SetNode(members_.cluster(), request);
}

}  // namespace rutile::admin
