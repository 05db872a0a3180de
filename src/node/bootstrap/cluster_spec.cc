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

// Ids of the peers of a beginning cluster: distinct, and below what placement gives out later.
constexpr std::uint64_t kFirstPeerId = 100;

// As "fd00::11:20160": what earlier versions took for an address of IPv6.
std::string WithoutBrackets(std::string address) {
  std::erase_if(address, [](char c) { return c == '[' || c == ']'; });
  return address;
}

ClusterId IdOf(const ClusterSpec& spec, std::string_view token, bool has_brackets) {
  std::string text(token);
  for (const placement::Member& member : spec.members) {
    text += "\n" + member.name + "=" +
            (has_brackets ? member.address : WithoutBrackets(member.address));
  }
  // Nodes that began with other replicas must not take each other for members of one cluster.
  if (spec.replicas != 0) text += fmt::format("\nreplicas={}", spec.replicas);
  // Nor those that keep other keys.
  if (spec.api != codec::ApiVersion::kV1) text += "\napi=" + std::string(ToString(spec.api));
  // Zero means "no cluster" in the protocol.
  return ClusterId(std::max<std::uint64_t>(1, codec::Crc64(text)));
}

void Number(ClusterSpec* spec, std::string_view token) {
  std::sort(spec->members.begin(), spec->members.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  std::uint64_t next = 1;
  for (placement::Member& member : spec->members) member.store = StoreId(next++);
  spec->id = IdOf(*spec, token, /*has_brackets=*/true);
  spec->earlier_id = IdOf(*spec, token, /*has_brackets=*/false);
}

Status Bad(std::string_view item, std::string_view why) {
  return Status(Code::kInvalidArgument, "--cluster: '" + std::string(item) +
                                            "': " + std::string(why) +
                                            "; expected name=host:port[,name=host:port...]");
}

Status CheckName(std::string_view name, std::string_view item) {
  if (name.empty()) return Bad(item, "no name");
  const auto is_wrong = [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7F; };
  if (std::ranges::any_of(name, is_wrong)) {
    return Bad(item, "the name has a control character in it");
  }
  return {};
}

// The same for two ways to write one address, as far as that can be told without asking anybody.
std::string SpellingOf(const HostPort& address) {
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
    if (equals == std::string_view::npos) return Bad(item, "no name");
    placement::Member member;
    member.name = item.substr(0, equals);
    member.address = item.substr(equals + 1);
    RUTILE_RETURN_IF_ERROR(CheckName(member.name, item));
    const Result<HostPort> address = ParseHostPort(member.address);
    if (!address.ok()) return Bad(item, address.status().message());
    if (address.value().port == 0) return Bad(item, "nobody can dial port 0");
    if (!names.insert(member.name).second) return Bad(item, "this name is listed twice");
    if (!addresses.insert(SpellingOf(address.value())).second) {
      return Bad(item, "this address is listed twice");
    }
    spec.members.push_back(std::move(member));
  }
  if (spec.members.empty()) return Bad("", "the list is empty");
  if (spec.members.size() > 7) {
    return Status(
        Code::kInvalidArgument,
        fmt::format("--cluster: {} nodes; a cluster begins with at most 7", spec.members.size()));
  }
  Number(&spec, token);
  return spec;
}

ClusterSpec ClusterSpec::Single(const std::string& name, const std::string& address,
                                std::string_view token, codec::ApiVersion api) {
  ClusterSpec spec;
  spec.api = api;
  spec.members.push_back({.store = {}, .name = name, .address = address});
  Number(&spec, token);
  return spec;
}

ClusterSpec ClusterSpec::Known(ClusterId id, codec::ApiVersion api,
                               std::vector<placement::Member> nodes) {
  return {.members = std::move(nodes), .id = id, .earlier_id = id, .api = api, .begins = false};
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
  if (!begins) return regions;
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
