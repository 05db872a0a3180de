#include "node/bootstrap/cluster_spec.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/host_port.h"
#include "base/trim.h"
#include "codec/crc64.h"
#include "placement/state.h"

namespace rutile::node {
namespace {

// The initial peers get consecutive ids from here. They stay below the ids that placement allocates
// later.
constexpr std::uint64_t kFirstPeerId = 100;

// Returns an IPv6 address in the form that earlier releases used, such as "fd00::11:20160".
std::string WithoutBrackets(std::string address) {
  std::erase_if(address, [](char c) { return c == '[' || c == ']'; });
  return address;
}

ClusterId DeriveClusterId(const ClusterSpec& spec, std::string_view token, bool has_brackets) {
  std::string text(token);
  for (const placement::Member& member : spec.members) {
    text += "\n" + member.name + "=" +
            (has_brackets ? member.address : WithoutBrackets(member.address));
  }
  // Nodes that were started with different replica counts must not form one cluster.
  if (spec.replicas != 0) text += fmt::format("\nreplicas={}", spec.replicas);
  // Neither must nodes with different API versions.
  if (spec.api != codec::ApiVersion::kV1) text += "\napi=" + std::string(ToString(spec.api));
  // Zero means "no cluster" in the protocol.
  return ClusterId(std::max<std::uint64_t>(1, codec::Crc64(text)));
}

// Sorts the members by name, numbers their stores from 1, and derives the cluster ids.
void AssignIds(ClusterSpec* spec, std::string_view token) {
  std::sort(spec->members.begin(), spec->members.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  std::uint64_t next = 1;
  for (placement::Member& member : spec->members) member.store = StoreId(next++);
  spec->id = DeriveClusterId(*spec, token, /*has_brackets=*/true);
  spec->legacy_id = DeriveClusterId(*spec, token, /*has_brackets=*/false);
}

Status InvalidListEntry(std::string_view item, std::string_view why) {
  return Status(Code::kInvalidArgument, "--cluster: '" + std::string(item) +
                                            "': " + std::string(why) +
                                            "; expected name=host:port[,name=host:port...]");
}

Status CheckName(std::string_view name, std::string_view item) {
  if (name.empty()) return InvalidListEntry(item, "no name");
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7F; };
  if (std::ranges::any_of(name, is_control)) {
    return InvalidListEntry(item, "the name has a control character in it");
  }
  return {};
}

// Maps equivalent spellings of an address to one string, as far as that is possible without DNS.
std::string NormalizeAddress(const HostPort& address) {
  std::string host = address.host;
  for (char& c : host) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c + 'a' - 'A') : c;
  if (host.ends_with('.')) host.pop_back();
  return fmt::format("{} {}", host, address.port);
}

}  // namespace

Result<ClusterSpec> ClusterSpec::Parse(std::string_view list, std::string_view token,
                                       std::size_t replicas, codec::ApiVersion api) {
  ClusterSpec spec;
  spec.api = api;
  spec.replicas = replicas;
  std::set<std::string> names;
  std::set<std::string> addresses;
  while (!list.empty()) {
    const std::size_t comma = list.find(',');
    const std::string_view item = Trim(list.substr(0, comma));
    list = comma == std::string_view::npos ? std::string_view() : list.substr(comma + 1);
    const std::size_t equals = item.find('=');
    if (equals == std::string_view::npos) return InvalidListEntry(item, "no name");
    placement::Member member;
    member.name = item.substr(0, equals);
    member.address = item.substr(equals + 1);
    RUTILE_RETURN_IF_ERROR(CheckName(member.name, item));
    const Result<HostPort> address = ParseHostPort(member.address);
    if (!address.ok()) return InvalidListEntry(item, address.status().message());
    if (address.value().port == 0)
      return InvalidListEntry(item, "other nodes cannot connect to port 0");
    if (!names.insert(member.name).second)
      return InvalidListEntry(item, "this name is listed twice");
    if (!addresses.insert(NormalizeAddress(address.value())).second) {
      return InvalidListEntry(item, "this address is listed twice");
    }
    spec.members.push_back(std::move(member));
  }
  if (spec.members.empty()) return InvalidListEntry("", "the list is empty");
  if (spec.members.size() > 7) {
    return Status(
        Code::kInvalidArgument,
        fmt::format("--cluster: {} nodes; a new cluster can have at most 7", spec.members.size()));
  }
  AssignIds(&spec, token);
  return spec;
}

ClusterSpec ClusterSpec::Single(const std::string& name, const std::string& address,
                                std::string_view token, codec::ApiVersion api) {
  ClusterSpec spec;
  spec.api = api;
  spec.members.push_back({.store = {}, .name = name, .address = address});
  AssignIds(&spec, token);
  return spec;
}

ClusterSpec ClusterSpec::Known(ClusterId id, codec::ApiVersion api,
                               std::vector<placement::Member> nodes) {
  return {.members = std::move(nodes), .id = id, .legacy_id = id, .api = api, .is_initial = false};
}

const placement::Member* ClusterSpec::Find(std::string_view name) const {
  for (const placement::Member& member : members) {
    if (member.name == name) return &member;
  }
  return nullptr;
}

const placement::Member* ClusterSpec::Find(StoreId store) const {
  const auto found = std::ranges::find(members, store, &placement::Member::store);
  return found == members.end() ? nullptr : &*found;
}

std::vector<store::Region> ClusterSpec::InitialRegions() const {
  std::vector<store::Region> regions;
  if (!is_initial) return regions;
  std::uint64_t next_peer = kFirstPeerId;
  for (const RegionId group : {store::kPlacementRegion, store::kFirstUserRegion}) {
    store::Region region{.id = group, .epoch = {.conf_version = 1, .version = 1}};
    const bool on_all = group == store::kPlacementRegion || replicas == 0;
    for (const placement::Member& member : members) {
      if (!on_all && region.peers.size() == replicas) break;
      region.peers.push_back({.id = PeerId(next_peer++), .store = member.store});
    }
    regions.push_back(std::move(region));
  }
  RUTILE_CHECK(next_peer <= placement::State::kFirstFreeId);
  return regions;
}

}  // namespace rutile::node
