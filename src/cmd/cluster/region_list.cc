// Implements `rutile region list` and `rutile region show`.

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <limits>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/json.h"
#include "base/key_range.h"
#include "base/range_gaps.h"
#include "base/time.h"
#include "base/units.h"
#include "cmd/client_session.h"
#include "cmd/cluster/region_key.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "proto/rutile/node.pb.h"
#include "store/region/region.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

using ListedRegion = ListRegionsResponse::Region;

struct RegionListFlags {
  ClientFlags client = {};
  RegionKey key = {};  // It is --prefix for `list`, and --key for `show`.
  std::string start = {};
  std::string end = {};
  std::string node = {};
  std::string leader = {};
  std::string sort = "key";
  std::size_t limit = std::numeric_limits<std::size_t>::max();
  std::uint64_t region = 0;
  bool as_json = false;
};

// Formats regions with the names of their nodes and the keys of a command line. Not thread-safe.
class RegionFormatter {
 public:
  explicit RegionFormatter(BoundaryCodec boundaries) : boundaries_(std::move(boundaries)) {}

  void LearnNames(const ListRegionsResponse& page) { names_ = page.node_names(); }

  // Returns the store with this name or id, or zero for an empty name.
  Result<std::uint64_t> FindStore(const std::string& node) const {
    if (node.empty()) return std::uint64_t{0};
    // A removed store keeps its name, which a later one may have taken.
    std::uint64_t newest = 0;
    for (const auto& [store, name] : names_) {
      if (name == node || std::to_string(store) == node) newest = std::max(newest, store);
    }
    if (newest != 0) return newest;
    return Status(Code::kNotFound, "there is no node " + node + "; see `rutile node list`");
  }

  OrderedJson ToJson(const ListedRegion& region) const {
    OrderedJson peers = OrderedJson::array();
    for (const ListRegionsResponse::Peer& peer : region.peers()) {
      peers.push_back({{"peer", peer.id()},
                       {"store", peer.store_id()},
                       {"node", NameOf(peer.store_id())},
                       {"role", peer.role()}});
    }
    const std::uint64_t leader = region.leader_store_id();
    return {{"region", region.id()},
            {"start_key", boundaries_.Format(region.start_key())},
            {"end_key", boundaries_.Format(region.end_key())},
            {"bytes", region.bytes()},
            {"requests_per_second", region.requests_per_second()},
            {"leader", leader == 0 ? OrderedJson() : OrderedJson(NameOf(leader))},
            {"conf_version", region.conf_version()},
            {"version", region.version()},
            {"members", std::move(peers)}};
  }

  static std::string Header() {
    return fmt::format(kRow, "region", "size", "requests/s", "leader", "replicas", "range");
  }

  std::string ToRow(const ListedRegion& region) const {
    std::string replicas;
    for (const ListRegionsResponse::Peer& peer : region.peers()) {
      replicas += (replicas.empty() ? "" : ",") + NameOf(peer.store_id());
      if (peer.role() != "voter") replicas += "(" + peer.role() + ")";
    }
    return fmt::format(kRow, region.id(), FormatRoundedSize(region.bytes()),
                       region.requests_per_second(), NameOf(region.leader_store_id()), replicas,
                       RangeOf(region));
  }

  void PrintDetails(const ListedRegion& region) const {
    PrintLine(fmt::format("region:   {}", region.id()));
    PrintLine("range:    " + RangeOf(region));
    PrintLine("size:     " + FormatRoundedSize(region.bytes()));
    PrintLine(fmt::format("load:     {} requests/s", region.requests_per_second()));
    PrintLine(fmt::format("epoch:    version {}, conf_version {}\n", region.version(),
                          region.conf_version()));
    PrintLine(fmt::format(kPeerRow, "peer", "store", "node", "role"));
    for (const ListRegionsResponse::Peer& peer : region.peers()) {
      const bool leads = peer.store_id() == region.leader_store_id();
      PrintLine(fmt::format(kPeerRow, peer.id(), peer.store_id(), NameOf(peer.store_id()),
                            leads ? "leader" : peer.role()));
    }
  }

 private:
  static constexpr char kRow[] = "{:<8} {:>9} {:>10}  {:<10} {:<20} {}";
  static constexpr char kPeerRow[] = "{:<8} {:<8} {:<10} {}";

  std::string NameOf(std::uint64_t store) const {
    if (store == 0) return "-";
    const auto name = names_.find(store);
    return name == names_.end() ? std::to_string(store) : name->second;
  }

  std::string RangeOf(const ListedRegion& region) const {
    return fmt::format(R"(["{}", "{}"))", boundaries_.Format(region.start_key()),
                       boundaries_.Format(region.end_key()));
  }

  const BoundaryCodec boundaries_;
  google::protobuf::Map<std::uint64_t, std::string> names_;
};

// Filters pages of regions and prints them. In key order it prints each page as it arrives.
// Otherwise it keeps the regions that are within the limit so far. Not thread-safe.
class RegionLister {
 public:
  RegionLister(const RegionListFlags& flags, const BoundaryCodec& boundaries)
      : flags_(flags), formatter_(boundaries) {}

  // Returns whether further pages are needed.
  Result<bool> AddPage(const ListRegionsResponse& page) {
    formatter_.LearnNames(page);
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t store, formatter_.FindStore(flags_.node));
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t leader, formatter_.FindStore(flags_.leader));
    for (const ListedRegion& region : page.regions()) {
      const auto is_on_store = [store](const auto& peer) { return peer.store_id() == store; };
      if (store != 0 && std::ranges::none_of(region.peers(), is_on_store)) continue;
      if (leader == 0 || region.leader_store_id() == leader) pending_.push_back(region);
    }
    if (flags_.sort == "key") {
      RUTILE_RETURN_IF_ERROR(Flush());
    } else if (pending_.size() > flags_.limit) {
      SortPending();
    }
    return printed_ < flags_.limit;
  }

  // Prints the regions that have not been printed yet.
  Status Flush() {
    SortPending();
    if (!flags_.as_json && !std::exchange(has_header_, true)) PrintLine(RegionFormatter::Header());
    for (const ListedRegion& region : pending_) {
      PrintLine(flags_.as_json ? DumpJson(formatter_.ToJson(region)) : formatter_.ToRow(region));
    }
    printed_ += pending_.size();
    pending_.clear();
    return CheckOutput();
  }

 private:
  // Also drops the regions beyond the limit.
  void SortPending() {
    if (flags_.sort != "key") {
      std::ranges::stable_sort(
          pending_, std::greater(),
          flags_.sort == "size" ? &ListedRegion::bytes : &ListedRegion::requests_per_second);
    }
    pending_.resize(std::min(pending_.size(), flags_.limit - printed_));
  }

  const RegionListFlags& flags_;
  RegionFormatter formatter_;
  std::vector<ListedRegion> pending_;
  std::size_t printed_ = 0;
  bool has_header_ = false;
};

void WarnOfRouteGaps(const std::vector<KeyRange>& gaps, const BoundaryCodec& boundaries) {
  if (gaps.empty()) return;
  const std::string others = gaps.size() == 1 ? "" : fmt::format(" and {} more", gaps.size() - 1);
  std::fprintf(stderr,
               "warning: the list is incomplete, because no leader has reported a region for the "
               "range [\"%s\", \"%s\")%s; see `rutile status`\n",
               boundaries.Format(gaps.front().lower).c_str(),
               boundaries.Format(gaps.front().upper).c_str(), others.c_str());
}

// Every node has the routing table, so this works without a placement leader.
Result<ListRegionsResponse> FetchRegions(ClientSession& session,
                                         const ListRegionsRequest& request) {
  return ClientSession::Parse<ListRegionsResponse>(
      session.CallAny("/rutile.Node/ListRegions", request,
                      "runs an older version that cannot list regions; use the endpoint of an "
                      "upgraded node, or `rutile status --all`"));
}

// The pages are not a snapshot, so a region that merges meanwhile can appear twice.
Status ListRegions(const RegionListFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec boundaries, flags.key.FindCodec(session));
  RUTILE_ASSIGN_OR_RETURN(const KeyRange keys,
                          flags.key.ParseRange(boundaries.format, flags.start, flags.end));
  RegionLister lister(flags, boundaries);
  const KeyRange range = boundaries.Encode(keys);
  GapFinder finder(range);
  ListRegionsRequest request;
  request.set_start_key(range.lower);
  request.set_end_key(range.upper);
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const ListRegionsResponse page, FetchRegions(session, request));
    for (const ListedRegion& region : page.regions()) {
      finder.Add(region.start_key(), region.end_key());
    }
    RUTILE_ASSIGN_OR_RETURN(const bool wants_more, lister.AddPage(page));
    if (page.regions().empty()) break;
    const std::string& end = page.regions().rbegin()->end_key();
    // The keys after the limit are not wanted, so they are no gap.
    if (!wants_more) finder.Add(end, "");
    if (!wants_more || end.empty() || !range.Contains(end)) break;
    request.set_start_key(end);
  }
  RUTILE_RETURN_IF_ERROR(lister.Flush());
  WarnOfRouteGaps(finder.Gaps(), boundaries);
  return {};
}

Status ShowRegion(const RegionListFlags& flags, ClientSession& session) {
  if (RegionId(flags.region) == store::kPlacementRegion) {
    return Status(Code::kNotFound,
                  "region 1 holds placement and no keys; see `rutile status --region 1`");
  }
  RUTILE_ASSIGN_OR_RETURN(const BoundaryCodec boundaries, flags.key.FindCodec(session));
  ListRegionsRequest request;
  request.set_region_id(flags.region);
  if (flags.key.text) {
    RUTILE_ASSIGN_OR_RETURN(const std::string key, ParseBytes(boundaries.format, *flags.key.text));
    request.set_start_key(boundaries.Encode(key));
    request.set_end_key(request.start_key() + '\0');
  }
  RUTILE_ASSIGN_OR_RETURN(const ListRegionsResponse page, FetchRegions(session, request));
  if (page.regions().empty() && flags.key.text) {
    return Status(Code::kUnavailable,
                  "no leader has reported the region of that key; see `rutile status`");
  }
  if (page.regions().empty()) {
    return Status(Code::kNotFound,
                  fmt::format("region {} is not in the routing table; see `rutile region list`",
                              flags.region));
  }
  RegionFormatter formatter(boundaries);
  formatter.LearnNames(page);
  if (flags.as_json) {
    PrintJson(formatter.ToJson(page.regions(0)));
  } else {
    formatter.PrintDetails(page.regions(0));
  }
  return {};
}

}  // namespace

void AddRegionListing(CLI::App& region, int* exit_code) {
  const auto flags = std::make_shared<RegionListFlags>();
  const auto add = [&](const char* name, const char* what,
                       Status (*action)(const RegionListFlags&, ClientSession&)) {
    CLI::App* command = AddSessionCommand(region, name, what, flags, action, exit_code);
    flags->client.AddKeyspaceTo(*command);
    return command;
  };

  CLI::App* list =
      add("list", "List regions with their keys, sizes, leaders and replicas", ListRegions);
  flags->key.AddTo(*list, "--prefix", "List only the regions that can hold keys with this prefix");
  list->add_option("--start", flags->start, "Start of the key range to list (inclusive)")
      ->excludes("--prefix");
  list->add_option("--end", flags->end, "End of the key range to list (exclusive)")
      ->excludes("--prefix");
  list->add_option("--node", flags->node,
                   "List only regions with a replica on this node (name or store id)");
  list->add_option("--leader", flags->leader,
                   "List only regions that this node leads (name or store id)");
  list->add_option("--sort", flags->sort,
                   "Order of the regions; size and load put the highest first")
      ->check(CLI::IsMember({"key", "size", "load"}))
      ->capture_default_str();
  list->add_option("--limit", flags->limit, "Maximum number of regions to list (default: all)")
      ->check(CLI::PositiveNumber);

  CLI::App* show = add("show", "Show the keys, size and peers of one region", ShowRegion);
  flags->key.AddTo(*show, "--key", "Show the region that contains this key");
  CLI::Option* id = show->add_option("REGION", flags->region, "Region id")
                        ->check(CLI::PositiveNumber)
                        ->excludes("--key");
  show->parse_complete_callback([id, key = show->get_option("--key")] {
    if (id->count() + key->count() == 0) throw CLI::RequiredError("REGION or --key");
  });
}

}  // namespace rutile::cmd
