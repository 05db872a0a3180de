#include "rpc/server/guard.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <array>
#include <utility>

#include "access/audit_text.h"
#include "access/requirements.h"
#include "base/printable.h"
#include "crypto/digest.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kMaxAuditedBytes = 4096;
// The services that read or write the keys of regions.
constexpr std::array<std::string_view, 5> kServicesForKeys = {
    "/tikvpb.", "/import_sstpb.", "/cdcpb.", "/backup.", "/rutile.Backup/"};

// The method and request that are authorized. A command in BatchCommands counts as the equivalent
// unary call.
struct RequestedCall {
  std::string method = {};
  const google::protobuf::Message* request = nullptr;
};

RequestedCall Unwrap(std::string_view method, const google::protobuf::MessageLite* message) {
  // The cast is safe because all messages in proto/ are generated with descriptors.
  const auto* request = static_cast<const google::protobuf::Message*>(message);
  const google::protobuf::Descriptor* command = tikvpb::BatchCommandsRequest::Request::descriptor();
  if (request != nullptr && request->GetDescriptor() == command) {
    const google::protobuf::Reflection& values = *request->GetReflection();
    if (const auto* field = values.GetOneofFieldDescriptor(*request, command->oneof_decl(0))) {
      return {"/tikvpb.Tikv/" + std::string(field->name()), &values.GetMessage(*request, field)};
    }
  }
  return {std::string(method), request};
}

std::string OutcomeOf(const Status& status, const google::protobuf::MessageLite& response) {
  if (!status.ok()) return "failed: " + status.ToString();
  const std::string error =
      access::ErrorInResponse(static_cast<const google::protobuf::Message&>(response));
  return error.empty() ? "ok" : "failed: " + error;
}

}  // namespace

// A caller whose credentials are checked against the guard's current policy on each request.
class Guard::GuardedCaller final : public transport::Caller {
 public:
  GuardedCaller(Guard& guard, Credentials credentials)
      : guard_(guard),
        credentials_(std::move(credentials)),
        token_hash_(credentials_.token.empty() ? "" : crypto::Sha256(credentials_.token)),
        has_secret_(!token_hash_.empty() && guard.IsSecret(token_hash_)) {}

  std::string name() const {
    const std::shared_ptr<const access::Policy> policy = guard_.policy();
    return NameOf(FindUser(*policy));
  }
  bool is_node() const { return has_secret_ && !credentials_.on_behalf_of; }
  // Returns the user that the credentials identify, or null if the policy has none.
  const access::User* FindUser(const access::Policy& policy) const {
    if (has_secret_) return policy.FindByName(credentials_.on_behalf_of.value_or(""));
    if (!token_hash_.empty()) return policy.FindByToken(token_hash_);
    return policy.FindByCertificate(credentials_.certificate);
  }

  std::string NameOf(const access::User* user) const {
    return user != nullptr ? user->name : is_node() ? "(secret of the cluster)" : "(unknown)";
  }

  std::optional<Denial> Admit(std::string_view method,
                              const google::protobuf::MessageLite* request) const override {
    return Decide(method, request, [this](const std::string& user, Change change) {
      change.outcome = "started";
      guard_.WriteRecord(user, credentials_.peer, change);
    });
  }

  std::optional<Denial> AdmitUnary(std::string_view method,
                                   const google::protobuf::MessageLite* request,
                                   Caller::Audit* audit) const override {
    return Decide(method, request, [&](std::string user, Change change) {
      *audit = [&guard = guard_, peer = credentials_.peer, user = std::move(user),
                change = std::move(change)](const Status& status,
                                            const google::protobuf::MessageLite& response) mutable {
        change.outcome = OutcomeOf(status, response);
        guard.WriteRecord(user, peer, change);
      };
    });
  }

  bool MayRead(std::string_view key) const override {
    if (guard_.mode() != AccessControl::kOn || is_node()) return true;
    const std::shared_ptr<const access::Policy> policy = guard_.policy();
    const access::User* const user = FindUser(*policy);
    return user != nullptr && user->HasRight(access::Right::kRead, key);
  }

  std::uint64_t policy_version() const override { return guard_.policy_version_; }

 private:
  // Audits a denial, and passes the user and the change to `record` if the call needs a record.
  template <class Record>
  std::optional<Denial> Decide(std::string_view method,
                               const google::protobuf::MessageLite* request,
                               const Record& record) const {
    const AccessControl mode = guard_.mode();
    if (mode == AccessControl::kOff) return std::nullopt;
    const RequestedCall call = Unwrap(method, request);
    const access::Requirement requirement = access::RequirementFor(call.method, call.request);
    const std::shared_ptr<const access::Policy> policy = guard_.policy();
    const access::User* const user = FindUser(*policy);
    if (std::optional<Denial> denial = CheckAccess(user, requirement, call)) {
      AuditDenial(user, call, denial->why, mode);
      if (mode == AccessControl::kOn) return denial;
    }
    if (requirement.always_audited) {
      record(NameOf(user),
             Change{.call = call.method,
                    .request = call.request == nullptr ? "" : access::AuditText(*call.request)});
    }
    return std::nullopt;
  }

  std::optional<Denial> CheckAccess(const access::User* user,
                                    const access::Requirement& requirement,
                                    const RequestedCall& call) const {
    if (is_node() || requirement.kind == access::Requirement::Kind::kNothing) return std::nullopt;
    if (requirement.kind == access::Requirement::Kind::kNode) {
      return Denial{.is_unauthenticated = user == nullptr,
                    .why =
                        "access denied: only nodes of the cluster may make this call; give the "
                        "node the same --secret-file as the others"};
    }
    if (user == nullptr)
      return Denial{.is_unauthenticated = true, .why = "access denied: " + ExplainUnknownUser()};
    const std::optional<std::string> missing_right =
        access::FindMissingRight(*user, requirement, call.request);
    if (!missing_right) return std::nullopt;
    return Denial{.why = "access denied: user '" + user->name + "' lacks " + *missing_right +
                         "; grant it with `rutile access grant`"};
  }

  std::string ExplainUnknownUser() const {
    if (has_secret_) return "the node that forwarded the call does not know this user";
    if (!token_hash_.empty())
      return "no user has this token; create one with `rutile access add-user`";
    if (credentials_.certificate.empty())
      return "provide a token (--token-file) or a user's certificate";
    return "no user has a certificate for '" + credentials_.certificate +
           "'; add one with `rutile access add-user`";
  }

  void AuditDenial(const access::User* user, const RequestedCall& call, const std::string& why,
                   AccessControl mode) const {
    guard_.denials_.Add();
    const std::optional<std::uint64_t> suppressed =
        guard_.denials_logged_.Admit(guard_.clock_.Now());
    if (!suppressed) return;
    RUTILE_LOG(guard_.audit_, kWarn,
               mode == AccessControl::kOn ? "audit: refused" : "audit: would be refused",
               {"user", NameOf(user)}, {"from", credentials_.peer}, {"call", call.method},
               {"why", why}, {"left_out_before", std::to_string(*suppressed)});
  }

  Guard& guard_;
  const Credentials credentials_;
  // The hash is compared instead of the token, so that timing reveals nothing about a valid token.
  const std::string token_hash_;
  const bool has_secret_;
};

Guard::Guard(const std::vector<std::string>& secrets, Logger& audit, const Clock& clock)
    : audit_(audit),
      clock_(clock),
      denials_(registry_.AddCounter(
          "rutile_access_denied_total",
          "Calls that access control denied, or would have denied in audit mode.")) {
  SetSecrets(secrets);
}

void Guard::SetSecrets(const std::vector<std::string>& secrets) {
  std::set<std::string> hashes;
  for (const std::string& secret : secrets) hashes.insert(crypto::Sha256(secret));
  MutexLock lock(mutex_);
  own_secret_ = secrets.empty() ? "" : secrets.front();
  secret_hashes_ = std::move(hashes);
}

std::string Guard::own_secret() const {
  MutexLock lock(mutex_);
  return own_secret_;
}

bool Guard::IsSecret(const std::string& token_hash) const {
  MutexLock lock(mutex_);
  return secret_hashes_.contains(token_hash);
}

Status Guard::CheckWithoutClusterState(std::string_view method, Credentials credentials) {
  const bool is_for_keys = std::ranges::any_of(
      kServicesForKeys, [method](std::string_view prefix) { return method.starts_with(prefix); });
  const GuardedCaller caller(*this, std::move(credentials));
  const auto needs = access::RequirementFor(method, nullptr).kind;
  const bool needs_user = mode() == AccessControl::kOn && !caller.is_node() &&
                          needs != access::Requirement::Kind::kNothing &&
                          needs != access::Requirement::Kind::kNode;
  if (!is_for_keys && (!needs_user || caller.FindUser(*policy()) != nullptr)) return {};
  return Status(Code::kUnavailable,
                "this node is still waiting for the cluster's state from placement; retry, or use "
                "another node");
}

void Guard::Audit(Credentials credentials, const Change& change) {
  if (mode() == AccessControl::kOff) return;
  const std::string peer = credentials.peer;
  WriteRecord(NameOf(std::move(credentials)), peer, change);
}

void Guard::WriteRecord(const std::string& user, const std::string& peer, const Change& change) {
  RUTILE_LOG(audit_, kInfo, "audit: administration", {"user", user}, {"from", peer},
             {"call", Printable(change.call, kMaxAuditedBytes)},
             {"request", Printable(change.request, kMaxAuditedBytes)},
             {"outcome", Printable(change.outcome, kMaxAuditedBytes)});
}

void Guard::SetPolicy(access::Policy policy) {
  auto next = std::make_shared<const access::Policy>(std::move(policy));
  MutexLock lock(mutex_);
  policy_ = std::move(next);
  ++policy_version_;
}

std::shared_ptr<const access::Policy> Guard::policy() const {
  MutexLock lock(mutex_);
  return policy_;
}

std::shared_ptr<const transport::Caller> Guard::CallerOf(Credentials credentials) {
  return std::make_shared<GuardedCaller>(*this, std::move(credentials));
}

std::string Guard::NameOf(Credentials credentials) {
  return GuardedCaller(*this, std::move(credentials)).name();
}

transport::Metadata Guard::ForwardingMetadata(Credentials credentials) {
  const GuardedCaller caller(*this, std::move(credentials));
  transport::Metadata metadata = transport::MakeAuthMetadata(own_secret());
  if (caller.is_node()) return metadata;
  const std::shared_ptr<const access::Policy> known = policy();
  const access::User* const user = caller.FindUser(*known);
  metadata.emplace_back(transport::kOnBehalfOf, user == nullptr ? "" : user->name);
  return metadata;
}

std::string Guard::UserOf(const transport::Caller* caller) {
  return caller == nullptr ? "" : static_cast<const GuardedCaller*>(caller)->name();
}

bool Guard::IsNode(const transport::Caller& caller) {
  return static_cast<const GuardedCaller&>(caller).is_node();
}

}  // namespace rutile::rpc
