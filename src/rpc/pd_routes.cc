#include "rpc/pd_routes.h"

#include <httplib.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proto/metapb.pb.h"
#include "rpc/node_changes.h"
#include "rpc/pd_fixed_routes.h"
#include "rpc/pd_json.h"

namespace rutile::rpc {
namespace {

using httplib::Request;
using httplib::Response;
using placement::StoreState;
using placement::StoreStatus;

constexpr char kJson[] = "application/json; charset=UTF-8";
constexpr auto kChangeTimeout = std::chrono::seconds(10);
constexpr char kEvictLeader[] = "evict-leader-scheduler";

std::optional<std::uint64_t> ParseId(std::string_view text) {
  std::uint64_t id = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return id;
}

// As in a query: keys may have any bytes, and '+' is a space.
std::string Unescape(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    unsigned byte = 0;
    const char* digits = text.data() + i + 1;
    const bool is_escape = text[i] == '%' && i + 2 < text.size() &&
                           std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2;
    out.push_back(is_escape ? static_cast<char>(byte) : text[i] == '+' ? ' ' : text[i]);
    if (is_escape) i += 2;
  }
  return out;
}

void Answer(const std::string& json, Response* response) { response->set_content(json, kJson); }

void Refuse(int status, std::string_view why, Response* response) {
  response->status = status;
  Answer(PdText(why), response);
}

class PdRoutes {
 public:
  PdRoutes(node::Node& node, bool is_encrypted, std::function<bool()> is_guarded)
      : node_(node),
        placement_(node.placement()),
        is_encrypted_(is_encrypted),
        is_guarded_(std::move(is_guarded)) {}

  void AddTo(httplib::Server& server) {
    AddMembers(server);
    AddStores(server);
    AddRegions(server);
    AddSchedulers(server);
    AddPdFixedRoutes(server, placement_);
  }

 private:
  using Handler = std::function<void(const Request&, Response*)>;

  static httplib::Server::Handler Read(Handler handler) {
    return [handler = std::move(handler)](const Request& request, Response& response) {
      handler(request, &response);
    };
  }
  httplib::Server::Handler Change(Handler handler) const {
    return [this, handler = std::move(handler)](const Request& request, Response& response) {
      if (is_encrypted_ || is_guarded_()) {
        return Refuse(403, "over HTTP nobody shows a certificate or token: use `rutile node`",
                      &response);
      }
      // A page from elsewhere, in the browser of somebody who can reach the node.
      if (request.has_header("Origin")) return Refuse(403, "no changes from pages", &response);
      handler(request, &response);
    };
  }
  std::string Scheme() const { return is_encrypted_ ? "https" : "http"; }
  std::uint64_t NowMs() const { return node_.cluster_clock().WallMillis(); }

  void AddMembers(httplib::Server& server) const {
    const auto health = Read([this](const Request&, Response* response) {
      Answer(PdHealth(Scheme(), placement_.members(), placement_.Stores()), response);
    });
    server.Get("/pd/health", health);
    server.Get("/pd/api/v1/health", health);
    server.Get("/pd/api/v1/members", Read([this](const Request&, Response* response) {
                 Answer(PdMembers(Scheme(), placement_), response);
               }));
    server.Get("/pd/api/v1/leader", Read([this](const Request&, Response* response) {
                 const std::optional<placement::Member> leader = placement_.Leader();
                 if (!leader) return Refuse(503, placement_.NotLeader().message(), response);
                 Answer(PdMember(Scheme(), *leader), response);
               }));
    server.Post("/pd/api/v1/leader/transfer/([^/]+)",
                Change([this](const Request& request, Response* response) {
                  TransferPlacement(request.matches[1], response);
                }));
  }

  // Only who leads can hand it over.
  void TransferPlacement(const std::string& name, Response* response) const {
    const auto gate = node_.store().Gate(store::kPlacementRegion);
    const std::vector<placement::Member> members = placement_.members();
    const auto to = std::ranges::find(members, name, &placement::Member::name);
    if (to == members.end()) return Refuse(404, "there is no member " + name, response);
    if (!gate || !gate->is_leader) return Refuse(503, placement_.NotLeader().message(), response);
    const store::Peer* peer = gate->region->PeerOn(to->store);
    if (peer == nullptr) return Refuse(503, "the members are being changed", response);
    node_.TransferLeadership(store::kPlacementRegion, peer->id);
    Answer(PdText("The transfer command is submitted."), response);
  }

  void AddStores(httplib::Server& server) const {
    server.Get(
        "/pd/api/v1/stores", Read([this](const Request& request, Response* response) {
          // Without those that have gone, unless they are asked for.
          unsigned states = 1U << metapb::Up | 1U << metapb::Offline;
          if (request.has_param("state")) states = 0;
          for (std::size_t i = 0; i < request.get_param_value_count("state"); ++i) {
            const auto state = ParseId(request.get_param_value("state", i));
            if (!state || *state > metapb::Tombstone) {
              return Refuse(400, "no such state: " + request.get_param_value("state", i), response);
            }
            states |= 1U << *state;
          }
          Answer(PdStores(node_.Draw(), placement_.Stores(/*with_gone=*/true), states, NowMs()),
                 response);
        }));
    server.Get("/pd/api/v1/store/([0-9]+)",
               Read([this](const Request& request, Response* response) {
                 for (const StoreStatus& store : placement_.Stores(/*with_gone=*/true)) {
                   if (ToString(store.info.id) != request.matches[1]) continue;
                   return Answer(PdStore(node_.Draw(), store, NowMs()), response);
                 }
                 Refuse(404, "store " + request.matches[1].str() + " not found", response);
               }));
    server.Delete("/pd/api/v1/store/([0-9]+)",
                  Change([this](const Request& request, Response* response) {
                    SetState(request.matches[1], StoreState::kLeaving,
                             "The store is set as Offline.", response);
                  }));
    server.Post("/pd/api/v1/store/([0-9]+)/state",
                Change([this](const Request& request, Response* response) {
                  const std::string state = request.get_param_value("state");
                  if (state != "Up" && state != "Offline") {
                    return Refuse(400, "a store can be made Up or Offline", response);
                  }
                  SetState(request.matches[1],
                           state == "Up" ? StoreState::kServing : StoreState::kLeaving,
                           "The store's state is updated.", response);
                }));
  }

  StoreState StateOf(const std::string& store) const {
    return placement_.View()->StateOf(StoreId(ParseId(store).value_or(0)));
  }
  void SetState(const std::string& store, StoreState state, std::string_view done,
                Response* response) const {
    // Who waits may have gone when it is done.
    const auto outcome = std::make_shared<std::promise<Status>>();
    std::future<Status> future = outcome->get_future();
    SetNodeState(placement_, store, state,
                 [outcome](Status status) { outcome->set_value(std::move(status)); });
    if (future.wait_for(kChangeTimeout) != std::future_status::ready) {
      return Refuse(504, "it is not known whether that was done: placement does not answer",
                    response);
    }
    const Status status = future.get();
    if (status.ok()) return Answer(PdText(done), response);
    Refuse(status.code() == Code::kNotFound             ? 404
           : status.code() == Code::kFailedPrecondition ? 400
                                                        : 503,
           status.message(), response);
  }

  void AddRegions(httplib::Server& server) const {
    server.Get("/pd/api/v1/region/id/([0-9]+)",
               Read([this](const Request& request, Response* response) {
                 const std::uint64_t id = ParseId(request.matches[1].str()).value_or(0);
                 AnswerRegion(placement_.FindRoute(RegionId(id)), response);
               }));
    // The key as it was sent: the library takes "%2B" and '+' for the same.
    constexpr std::string_view kByKey = "/pd/api/v1/region/key/";
    server.Get(std::string(kByKey) + R"([\s\S]*)",
               Read([this, kByKey](const Request& request, Response* response) {
                 const std::string_view target = request.target;
                 const std::string_view key = target.substr(kByKey.size());
                 AnswerRegion(placement_.FindRoute(Unescape(key.substr(0, key.find('?')))),
                              response);
               }));
    server.Get("/pd/api/v1/regions", Read([this](const Request&, Response* response) {
                 Answer(PdRegions(placement_, placement_.ScanRoutes("", "", 0)), response);
               }));
    server.Get("/pd/api/v1/regions/key", Read([this](const Request& request, Response* response) {
                 constexpr std::uint64_t kUsual = 16;
                 const auto limit = ParseId(request.get_param_value("limit")).value_or(kUsual);
                 Answer(PdRegions(placement_,
                                  placement_.ScanRoutes(request.get_param_value("key"),
                                                        request.get_param_value("end_key"), limit)),
                        response);
               }));
    server.Get("/pd/api/v1/regions/store/([0-9]+)",
               Read([this](const Request& request, Response* response) {
                 const StoreId store(ParseId(request.matches[1].str()).value_or(0));
                 std::vector<placement::Route> routes = placement_.ScanRoutes("", "", 0);
                 std::erase_if(routes, [store](const placement::Route& route) {
                   return route.region.PeerOn(store) == nullptr;
                 });
                 Answer(PdRegions(placement_, routes), response);
               }));
    server.Get("/pd/api/v1/stats/region", Read([this](const Request& request, Response* response) {
                 Answer(PdRegionStats(placement_,
                                      placement_.ScanRoutes(request.get_param_value("start_key"),
                                                            request.get_param_value("end_key"), 0)),
                        response);
               }));
  }

  void AnswerRegion(const std::optional<placement::Route>& route, Response* response) const {
    // As the placement driver does where it knows none.
    Answer(route ? PdRegion(placement_, *route) : "null", response);
  }

  // The one scheduler that tools add and remove: it has a store lead nothing.
  void AddSchedulers(httplib::Server& server) const {
    server.Get("/pd/api/v1/schedulers", Read([this](const Request&, Response* response) {
                 Answer(PdSchedulers(placement_.Stores()), response);
               }));
    server.Get(std::string("/pd/api/v1/scheduler-config/") + kEvictLeader + "/list",
               Read([this](const Request&, Response* response) {
                 Answer(PdEvictedStores(placement_.Stores()), response);
               }));
    server.Post("/pd/api/v1/schedulers", Change([this](const Request& request, Response* response) {
                  const nlohmann::json body =
                      IsShallowJson(request.body) ? nlohmann::json::parse(request.body) : nullptr;
                  const bool is_known = body.is_object() && body.contains("store_id") &&
                                        body["store_id"].is_number_unsigned() &&
                                        body.value("name", nlohmann::json()) == kEvictLeader;
                  if (!is_known) {
                    return Refuse(400,
                                  std::string("wanted: {\"name\": \"") + kEvictLeader +
                                      "\", \"store_id\": 1}",
                                  response);
                  }
                  const std::string store = body["store_id"].dump();
                  constexpr std::string_view kDone = "The scheduler is created.";
                  // Who leaves gives away more than that.
                  if (StateOf(store) == StoreState::kLeaving)
                    return Answer(PdText(kDone), response);
                  SetState(store, StoreState::kDraining, kDone, response);
                }));
    server.Delete(std::string("/pd/api/v1/schedulers/") + kEvictLeader + "-([0-9]+)",
                  Change([this](const Request& request, Response* response) {
                    if (StateOf(request.matches[1]) != StoreState::kDraining) {
                      return Refuse(404, "scheduler not found", response);
                    }
                    SetState(request.matches[1], StoreState::kServing, "The scheduler is removed.",
                             response);
                  }));
  }

  node::Node& node_;
  placement::Placement& placement_;
  const bool is_encrypted_;
  const std::function<bool()> is_guarded_;
};

}  // namespace

std::shared_ptr<void> AddPdRoutes(httplib::Server& server, node::Node& node, bool is_encrypted,
                                  std::function<bool()> is_guarded) {
  auto routes = std::make_shared<PdRoutes>(node, is_encrypted, std::move(is_guarded));
  routes->AddTo(server);
  return routes;
}

}  // namespace rutile::rpc
