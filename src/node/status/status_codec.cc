#include "node/status/status_codec.h"

#include <concepts>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "base/json.h"
#include "base/strong_id.h"

// Converts structs to JSON and back. Each struct lists its fields once, for both directions:
//
//   void Fields(auto& io, Is<Point> auto& point) {
//     io("x", point.x);
//     io.IfSet("label", point.label);  // It is left out while it is empty, false or unset.
//   }
namespace rutile::node::json_fields {

template <class T, class Struct>
concept Is = std::same_as<std::remove_const_t<T>, Struct>;

template <class T>
concept Scalar = std::is_arithmetic_v<T> || std::same_as<T, std::string>;

class Encoder {
 public:
  using Json = nlohmann::ordered_json;

  template <class T>
  static Json Encode(const T& value) {
    if constexpr (Scalar<T>) {
      return value;
    } else {
      Encoder encoder;
      Fields(encoder, value);
      return std::move(encoder.object_);
    }
  }
  template <class Tag>
  static Json Encode(const StrongId<Tag>& id) {
    return id.value();
  }
  template <class T>
  static Json Encode(const std::optional<T>& value) {
    return value ? Encode(*value) : Json(nullptr);
  }
  template <class T>
  static Json Encode(const std::vector<T>& values) {
    Json array = Json::array();
    for (const T& value : values) array.push_back(Encode(value));
    return array;
  }
  template <class T>
  static Json Encode(const NamedValues<T>& values) {
    Json object = Json::object();
    for (const auto& [name, value] : values) object[name] = Encode(value);
    return object;
  }
  template <class Less>
  static Json Encode(const std::map<std::string, std::string, Less>& values) {
    return values;
  }
  static Json Encode(const OpaqueJson& value) { return ParseJson<Json>(value.text); }

  template <class T>
  void operator()(const char* name, const T& value) {
    object_[name] = Encode(value);
  }
  template <class T>
  void IfSet(const char* name, const T& value) {
    if constexpr (requires { value.empty(); }) {
      if (!value.empty()) (*this)(name, value);
    } else if (value) {
      (*this)(name, value);
    }
  }

 private:
  // An ordered object copies all its values when it grows, so it starts with room for every struct.
  Encoder() { object_.get_ref<Json::object_t&>().reserve(32); }

  Json object_ = Json::object();
};

// A field that is missing or has another type keeps its default, and an unknown one is ignored. So
// any release can read the status of any other.
class Decoder {
 public:
  using Json = nlohmann::json;

  template <class T>
  static void Decode(const Json& json, T& value) {
    if constexpr (std::same_as<T, bool>) {
      if (json.is_boolean()) value = json.get<bool>();
    } else if constexpr (std::integral<T>) {
      if (json.is_number_unsigned()) value = json.get<T>();
    } else if constexpr (std::floating_point<T>) {
      if (json.is_number()) value = json.get<T>();
    } else if constexpr (std::same_as<T, std::string>) {
      if (json.is_string()) value = json.get<T>();
    } else {
      const Decoder decoder(json);
      Fields(decoder, value);
    }
  }
  template <class Tag>
  static void Decode(const Json& json, StrongId<Tag>& id) {
    if (json.is_number_unsigned()) id = StrongId<Tag>(json.get<std::uint64_t>());
  }
  template <class T>
  static void Decode(const Json& json, std::optional<T>& value) {
    if (!json.is_null()) Decode(json, value.emplace());
  }
  template <class T>
  static void Decode(const Json& json, std::vector<T>& values) {
    if (!json.is_array()) return;
    for (const Json& element : json) Decode(element, values.emplace_back());
  }
  template <class T>
  static void Decode(const Json& json, NamedValues<T>& values) {
    if (!json.is_object()) return;
    for (const auto& [name, element] : json.items())
      Decode(element, values.emplace_back(name, T()).second);
  }
  template <class Less>
  static void Decode(const Json& json, std::map<std::string, std::string, Less>& values) {
    if (!json.is_object()) return;
    for (const auto& [name, element] : json.items()) Decode(element, values[name]);
  }
  static void Decode(const Json& json, OpaqueJson& value) { value.text = DumpJson(json); }

  template <class T>
  void operator()(const char* name, T& value) const {
    if (const auto found = object_.find(name); found != object_.end()) Decode(*found, value);
  }
  template <class T>
  void IfSet(const char* name, T& value) const {
    (*this)(name, value);
  }

 private:
  explicit Decoder(const Json& object) : object_(object) {}

  const Json& object_;
};

// Programs parse the names below, so none may be renamed or removed.

void Fields(auto& io, Is<Outage::Extent> auto& extent) {
  io("regions", extent.regions);
  io("placement", extent.placement);
}

void Fields(auto& io, Is<OutageStatus> auto& outage) {
  io("effect", outage.effect);
  io("stops", outage.stops);
  io("may_stop", outage.may_stop);
  io.IfSet("can_stop", outage.can_stop);
}

void Fields(auto& io, Is<SurvivalLevel> auto& level) {
  io("domain", level.domain);
  io("domains", level.domains);
  io("survives", level.survives);
  io("summary", level.summary);
  io("losses", level.losses);
}

void Fields(auto& io, Is<SurvivalStatus> auto& survival) {
  io("levels", survival.levels);
  io("unreliable_nodes", survival.unreliable_nodes);
}

void Fields(auto& io, Is<ListedProblem> auto& problem) {
  io("kind", problem.kind);
  io("node", problem.node);
  io("what", problem.what);
  io("do", problem.action);
}

void Fields(auto& io, Is<HealthStatus> auto& health) {
  io("healthy", health.healthy);
  io("problems", health.problems);
  io("warnings", health.warnings);
  io("ready", health.ready);
  io("not_ready_reason", health.not_ready_reason);
  io.IfSet("survival", health.survival);
}

void Fields(auto& io, Is<ListedMember> auto& member) {
  io("store_id", member.store);
  io("name", member.name);
  io("address", member.address);
  io("version", member.tikv_version);
  io.IfSet("rutile_version", member.rutile_version);
  io("commit", member.commit);
  io("started_ms", member.started_ms);
  io("is_leaving", member.is_leaving);
  io("status_address", member.status_address);
  io("clock_off_by_seconds", member.clock_off_by_seconds);
  io("silent_seconds", member.silent_seconds);
}

void Fields(auto& io, Is<ListedPeer> auto& peer) {
  io("peer", peer.peer);
  io("store", peer.store);
  io("role", peer.role);
}

void Fields(auto& io, Is<ListedFollower> auto& follower) {
  io("peer", follower.peer);
  io("store", follower.store);
  io("state", follower.state);
  io("match", follower.match);
  io("next", follower.next);
  io("lag", follower.lag);
  io("active", follower.is_active);
  io("inflight", follower.inflight);
}

void Fields(auto& io, Is<ListedTerm> auto& run) {
  io("from", run.from);
  io("term", run.term);
}

void Fields(auto& io, Is<ListedReplica> auto& replica) {
  io("region", replica.region);
  io("kind", replica.kind);
  io("start_key", replica.start_key);
  io("end_key", replica.end_key);
  io("conf_version", replica.conf_version);
  io("version", replica.version);
  io("peer", replica.peer);
  io("role", replica.role);
  io("quiet", replica.is_hibernated);
  io("leader", replica.leader);
  io("term", replica.term);
  io("base", replica.base);
  io("applied", replica.applied);
  io("durable", replica.durable);
  io("committed", replica.committed);
  io("last", replica.last);
  io("terms", replica.terms);
  io("applying", replica.applying);
  io("submitted", replica.submitted);
  io("first_in_memory", replica.first_in_memory);
  io("log_bytes_in_memory", replica.log_bytes_in_memory);
  io("log_segments", replica.log_segments);
  io("waiting_writes", replica.waiting_writes);
  io("waiting_write_bytes", replica.waiting_write_bytes);
  io("waiting_reads", replica.waiting_reads);
  io("members", replica.members);
  io("peers", replica.followers);
  io.IfSet("impaired_until", replica.impaired_until);
  io.IfSet("poisoned", replica.poisoned);
  io.IfSet("frozen_for", replica.frozen_for);
}

void Fields(auto& io, Is<ReplicaTotals> auto& totals) {
  io("replicas", totals.replicas);
  io("leads", totals.leaders);
  io("quiet", totals.hibernated);
  io("log_bytes_in_memory", totals.log_bytes);
}

void Fields(auto& io, Is<ListedHotRange> auto& range) {
  io("region", range.region);
  io("start_key", range.start_key);
  io("end_key", range.end_key);
  io("reads_per_second", range.reads_per_second);
  io("writes_per_second", range.writes_per_second);
  io("bytes_per_second", range.bytes_per_second);
  io("processors", range.cpus);
  io.IfSet("key", range.key);
  io.IfSet("key_requests_per_second", range.key_requests_per_second);
}

void Fields(auto& io, Is<DiskStatus> auto& disk) {
  io("free_bytes", disk.free_bytes);
  io.IfSet("refuses_growth", disk.refuses_growth);
  io.IfSet("damage", disk.damage);
}

void Fields(auto& io, Is<GcStatus> auto& gc) {
  io("safe_point", gc.safe_point);
  io("waiting_regions", gc.waiting_regions);
  io("records_removed", gc.records_removed);
  io("records_looked_at", gc.records_scanned);
  io("records_filtered", gc.records_filtered);
  io("regions_done", gc.regions_done);
  io("regions_spared", gc.regions_skipped);
  io("regions_given_up", gc.regions_failed);
}

void Fields(auto& io, Is<UnsupportedCall> auto& call) {
  io("protocol", call.protocol);
  io("call", call.name);
  io("count", call.count);
}

void Fields(auto& io, Is<RestorableBackups> auto& backups) {
  io("location", backups.location);
  io("from_seconds", backups.from_seconds);
  io("to_seconds", backups.to_seconds);
  io("has_gap", backups.has_gap);
}

void Fields(auto& io, Is<ListedJob> auto& job) {
  io("name", job.name);
  io("kind", job.kind);
  io("target", job.target);
  io("state", job.state);
  io("node", job.node);
  io("summary", job.summary);
  io("errors", job.errors);
  io("verified_seconds", job.verified_seconds);
  io("checkpoint_ms", job.checkpoint_ms);
}

void Fields(auto& io, Is<ListedFence> auto& fence) {
  io("name", fence.name);
  io("description", fence.description);
  io("keys", fence.keys);
}

void Fields(auto& io, Is<NodeStatus> auto& status) {
  io("cluster_id", status.cluster);
  io("store_id", status.store);
  io("name", status.name);
  io("api_version", status.api_version);
  io("uptime_seconds", status.uptime_seconds);
  io("placement_leader", status.placement_leader);
  io.IfSet("health", status.health);
  io("cluster_version", status.cluster_version);
  io("cluster_version_held_by", status.cluster_version_held_by);
  io.IfSet("cluster_version_is_on_hold", status.is_cluster_version_on_hold);
  io("members", status.members);
  io("replicas", status.replicas);
  io.IfSet("unlisted", status.unlisted);
  io("hot", status.hot);
  io("disk", status.disk);
  io("garbage", status.gc);
  io("feeds", status.feeds);
  io("warnings", status.warnings);
  io("unsupported_calls", status.unsupported_calls);
  io("engine", status.engine);
  io.IfSet("backups", status.backups);
  io.IfSet("jobs", status.jobs);
  io.IfSet("fences", status.fences);
  io.IfSet("min_retention_seconds", status.min_retention_seconds);
}

void Fields(auto& io, Is<StuckRegion> auto& stuck) {
  io("region", stuck.region);
  io("why", stuck.why);
}

void Fields(auto& io, Is<ListedNode> auto& node) {
  io("store_id", node.store);
  io("name", node.name);
  io("address", node.address);
  io("status_address", node.status_address);
  io("version", node.tikv_version);
  io("rutile_version", node.rutile_version);
  io("commit", node.commit);
  io("started_ms", node.started_ms);
  io("zone", node.zone);
  io("labels", node.labels);
  io("state", node.state);
  io("health", node.health);
  io("silent_seconds", node.silent_seconds);
  io("is_placement_member", node.is_placement_member);
  io("regions", node.regions);
  io("leaders", node.leaders);
  io("bytes", node.bytes);
  io("free_bytes", node.free_bytes);
  io("requests_per_second", node.requests_per_second);
  io("write_p99_seconds", node.write_p99_seconds);
  io("read_p99_seconds", node.read_p99_seconds);
  io("stuck_regions", node.stuck_regions);
  io("stuck", node.stuck);
  io("disk", node.disk);
  io.IfSet("removal_waits", node.removal_waits);
}

void Fields(auto& io, Is<ListedMove> auto& move) {
  io("region", move.region);
  io("bytes", move.bytes);
  io("from", move.from);
  io("to", move.to);
  io("why", move.why);
  io("stuck", move.stuck);
}

void Fields(auto& io, Is<LoadHistory> auto& history) {
  io("seconds_apart", history.seconds_apart);
  io("requests_per_second", history.requests_per_second);
  io("write_p99_seconds", history.write_p99_seconds);
  io("read_p99_seconds", history.read_p99_seconds);
}

void Fields(auto& io, Is<ClusterStatus> auto& status) {
  io("cluster_id", status.cluster);
  io("placement_leader", status.placement_leader);
  io("replicas", status.replicas);
  io("regions", status.regions);
  io("nodes", status.nodes);
  io("moves", status.moves);
  io("moves_under_way", status.moves_under_way);
  Fields(io, status.health);
  io("history", status.history);
}

template <class Struct>
std::optional<Struct> Parse(std::string_view text) {
  const auto json = ParseJson<Decoder::Json>(text);
  if (!json.is_object()) return std::nullopt;
  Struct value;
  Decoder::Decode(json, value);
  return value;
}

}  // namespace rutile::node::json_fields

namespace rutile::node {

std::string ToJson(const NodeStatus& status) {
  return DumpJson(json_fields::Encoder::Encode(status));
}

std::string ToJson(const ClusterStatus& status) {
  return DumpJson(json_fields::Encoder::Encode(status));
}

std::string ToJson(const HealthStatus& status) {
  return DumpJson(json_fields::Encoder::Encode(status));
}

std::string ToJson(const SurvivalStatus& status) {
  return DumpJson(json_fields::Encoder::Encode(status));
}

std::string ToJson(const OutageStatus& status) {
  return DumpJson(json_fields::Encoder::Encode(status));
}

std::string ToJson(const ListedJob& job) { return DumpJson(json_fields::Encoder::Encode(job)); }

std::string ToJson(const ListedFence& fence) {
  return DumpJson(json_fields::Encoder::Encode(fence));
}

std::string ToJson(const ListedHotRange& range) {
  return DumpJson(json_fields::Encoder::Encode(range));
}

std::optional<NodeStatus> ParseNodeStatus(std::string_view json) {
  return json_fields::Parse<NodeStatus>(json);
}

std::optional<ClusterStatus> ParseClusterStatus(std::string_view json) {
  return json_fields::Parse<ClusterStatus>(json);
}

std::optional<OutageStatus> ParseOutageStatus(std::string_view json) {
  return json_fields::Parse<OutageStatus>(json);
}

}  // namespace rutile::node
