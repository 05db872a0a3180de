#include <fmt/core.h>

#include <string>
#include <utility>

#include "api/pd/placement_call.h"
#include "api/pd/placement_service.h"
#include "base/printable.h"
#include "placement/keyspace/standby_check.h"
#include "proto/keyspacepb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::rpc {
namespace {

using placement::Keyspace;
using placement::KeyspaceOutcome;
using placement::Placement;
using placement::State;
using OutcomeKind = KeyspaceOutcome::Kind;

void FillKeyspace(const Keyspace& keyspace, keyspacepb::KeyspaceMeta* out) {
  out->set_id(keyspace.id);
  out->set_name(keyspace.name);
  out->set_state(static_cast<keyspacepb::KeyspaceState>(keyspace.state));
  out->set_created_at(static_cast<std::int64_t>(keyspace.created_at));
  out->set_state_changed_at(static_cast<std::int64_t>(keyspace.state_changed_at));
  for (const auto& [key, value] : keyspace.config) (*out->mutable_config())[key] = value;
}

// Clients recognize a missing keyspace by the error type ENTRY_NOT_FOUND.
template <class Response>
void FillKeyspaceOrError(const Keyspace* found, const std::string& requested, Response* response) {
  if (found != nullptr) return FillKeyspace(*found, response->mutable_keyspace());
  SetHeaderError(pdpb::ENTRY_NOT_FOUND,
                 "keyspace does not exist: " + requested +
                     "; list keyspaces with 'rutile keyspace list', or create one with 'rutile "
                     "keyspace create'",
                 response);
}

std::string StateChangeError(const KeyspaceOutcome& outcome, keyspacepb::KeyspaceState wanted) {
  const Keyspace& keyspace = outcome.keyspace;
  if (keyspace.id == placement::kDefaultKeyspaceId) {
    return "cannot modify default keyspace's state: it stays enabled";
  }
  return "cannot change keyspace state from " + std::string(ToString(keyspace.state)) + " to " +
         keyspacepb::KeyspaceState_Name(wanted) + ": keyspace " + keyspace.name +
         " must be disabled first, then archived, and only then made a tombstone";
}

void UpdateState(Placement& placement, std::uint64_t now_seconds,
                 const keyspacepb::UpdateKeyspaceStateRequest& request,
                 keyspacepb::UpdateKeyspaceStateResponse* response, Done done) {
  ExecuteAndDecode(
      placement,
      placement::SetKeyspaceState{.id = request.id(),
                                  .state = static_cast<Keyspace::State>(request.state()),
                                  .now_seconds = now_seconds},
      placement::DecodeKeyspaceOutcome,
      FinishWith(std::move(done), [id = request.id(), wanted = request.state(),
                                   response](const KeyspaceOutcome& outcome) {
        if (outcome.kind == OutcomeKind::kRejected) {
          SetHeaderError(pdpb::UNKNOWN, StateChangeError(outcome, wanted), response);
        } else {
          const bool found = outcome.kind == OutcomeKind::kDone;
          FillKeyspaceOrError(found ? &outcome.keyspace : nullptr, fmt::format("id {}", id),
                              response);
        }
      }));
}

void FillCreated(const KeyspaceOutcome& outcome, CreateKeyspaceResponse* response) {
  response->set_id(outcome.keyspace.id);
  if (outcome.kind == OutcomeKind::kExists) {
    response->set_error(fmt::format("keyspace already exists: {} has id {}", outcome.keyspace.name,
                                    outcome.keyspace.id));
  } else if (outcome.kind != OutcomeKind::kDone) {
    response->set_error("there is no id left for another keyspace");
  }
}

Status CheckNewKeyspace(const State& state, const CreateKeyspaceRequest& request) {
  // Every node keeps the config of every keyspace in memory.
  constexpr std::size_t kMaxKeyspaceRequestBytes = 16 << 10;
  RUTILE_RETURN_IF_ERROR(placement::CheckKeyspaceName(request.name()));
  if (request.ByteSizeLong() > kMaxKeyspaceRequestBytes) {
    return Status(Code::kInvalidArgument, "the config of a keyspace may have 16 KiB at most");
  }
  for (const auto& entry : request.config()) {
    RUTILE_RETURN_IF_ERROR(CheckPrintable("the keyspace config key", entry.first));
  }
  return CheckMayCreateKeyspace(state, request.task_id());
}

void Create(Placement& placement, std::uint64_t now_seconds, const CreateKeyspaceRequest& request,
            CreateKeyspaceResponse* response, Done done) {
  if (const Status status = CheckNewKeyspace(*placement.View(), request); !status.ok()) {
    response->set_error(std::string(status.message()));
    return done();
  }
  ExecuteAndDecode(
      placement,
      placement::CreateKeyspace{.name = request.name(),
                                .config = {request.config().begin(), request.config().end()},
                                .now_seconds = now_seconds},
      placement::DecodeKeyspaceOutcome,
      FinishWith(std::move(done),
                 [response](const KeyspaceOutcome& outcome) { FillCreated(outcome, response); }));
}

}  // namespace

void RegisterKeyspaceCalls(Placement& placement, const Clock& clock, Methods* methods) {
  const PlacementCalls pd{placement, methods, "/keyspacepb.Keyspace/"};
  pd.Handle<keyspacepb::LoadKeyspaceRequest, keyspacepb::LoadKeyspaceResponse>(
      "LoadKeyspace",
      FromView(placement, [](const auto& request, const State& state, auto* response) {
        FillKeyspaceOrError(FindKeyspace(state.keyspaces, request.name()), request.name(),
                            response);
        return Status();
      }));
  pd.Handle<keyspacepb::LoadKeyspaceByIDRequest, keyspacepb::LoadKeyspaceResponse>(
      "LoadKeyspaceByID",
      FromView(placement, [](const auto& request, const State& state, auto* response) {
        FillKeyspaceOrError(FindKeyspace(state.keyspaces, request.id()),
                            fmt::format("id {}", request.id()), response);
        return Status();
      }));
  pd.Handle<keyspacepb::GetAllKeyspacesRequest, keyspacepb::GetAllKeyspacesResponse>(
      "GetAllKeyspaces",
      FromView(placement, [](const auto& request, const State& state, auto* response) {
        for (auto it = state.keyspaces.lower_bound(request.start_id()); it != state.keyspaces.end();
             ++it) {
          FillKeyspace(it->second, response->add_keyspaces());
          const auto found = static_cast<std::uint32_t>(response->keyspaces_size());
          if (found == request.limit()) break;
        }
        return Status();
      }));
  pd.Handle<keyspacepb::UpdateKeyspaceStateRequest, keyspacepb::UpdateKeyspaceStateResponse>(
      "UpdateKeyspaceState", [&placement, &clock](const auto& request, auto* response, Done done) {
        UpdateState(placement, clock.WallMillis() / 1000, request, response, std::move(done));
      });
  methods->Handle<CreateKeyspaceRequest, CreateKeyspaceResponse>(
      "/rutile.Node/CreateKeyspace",
      [&placement, &clock](const auto& request, auto* response, Done done) {
        Create(placement, clock.WallMillis() / 1000, request, response, std::move(done));
      });
}

}  // namespace rutile::rpc
