#include "rpc/server/guard.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <utility>

#include "access/requirements.h"
#include "crypto/digest.h"
#include "proto/tikvpb.pb.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kAuditedRequestBytes = 512;

// A call, or the command that stands for one in BatchCommands.
struct AskedCall {
  std::string method = {};
  const google::protobuf::Message* request = nullptr;
};

AskedCall Unwrap(std::string_view method, const google::protobuf::MessageLite* message) {
  // None of our messages is generated without its descriptor.
  const auto* request = static_cast<const google::protobuf::Message*>(message);
  const google::protobuf::Descriptor* command = tikvpb::BatchCommandsRequest::Request::descriptor();
  if (request != nullptr && request->GetDescriptor() == command) {
    const google::protobuf::Reflection& values = *request->GetReflection();
    if (const auto* field = values.GetOneofFieldDescriptor(*request, command->oneof_decl(0))) {
      return {"/tikvpb.Tikv/" + field->name(), &values.GetMessage(*request, field)};
    }
  }
  return {std::string(method), request};
}

}  // namespace

class Guard::Visitor final : public transport::Caller {
 public:
  Visitor(Guard& guard, Credentials shown)
      : guard_(guard),
        shown_(std::move(shown)),
        token_hash_(shown_.token.empty() ? "" : crypto::Sha256(shown_.token)),
        has_secret_(guard.secret_hashes_.contains(token_hash_)) {}

  bool is_node() const { return has_secret_ && !shown_.on_behalf_of; }
  // Null: he is none of its users.
  const access::User* UserIn(const access::Policy& policy) const {
    if (has_secret_) return policy.FindByName(shown_.on_behalf_of.value_or(""));
    if (!token_hash_.empty()) return policy.FindByToken(token_hash_);
    return policy.FindByCertificate(shown_.certificate);
  }

  std::optional<Denial> Admit(std::string_view method,
                              const google::protobuf::MessageLite* request) const override {
    const AccessControl mode = guard_.mode();
    if (mode == AccessControl::kOff) return std::nullopt;
    const AskedCall call = Unwrap(method, request);
    const access::Need need = access::NeedOf(call.method, call.request);
    const std::shared_ptr<const access::Policy> policy = guard_.policy();
    const access::User* const user = UserIn(*policy);
    std::optional<Denial> denial = Judge(user, need, call);
    if (denial) {
      AuditDenial(user, call, denial->why, mode);
    } else if (need.is_administration) {
      const std::string text = call.request == nullptr ? "" : call.request->ShortDebugString();
      RUTILE_LOG(guard_.audit_, kInfo, "audit: administration", {"user", NameOf(user)},
                 {"from", shown_.peer}, {"call", call.method},
                 {"request", text.substr(0, kAuditedRequestBytes)});
    }
    return mode == AccessControl::kOn ? denial : std::nullopt;
  }

  bool MayRead(std::string_view key) const override {
    if (guard_.mode() != AccessControl::kOn || is_node()) return true;
    const std::shared_ptr<const access::Policy> policy = guard_.policy();
    const access::User* const user = UserIn(*policy);
    return user != nullptr && user->May(access::Right::kRead, key);
  }

 private:
  std::optional<Denial> Judge(const access::User* user, const access::Need& need,
                              const AskedCall& call) const {
    if (is_node() || need.kind == access::Need::Kind::kNothing) return std::nullopt;
    if (need.kind == access::Need::Kind::kNode) {
      return Denial{.is_unknown = user == nullptr,
                    .why =
                        "access denied: only nodes of the cluster make this call; give the node "
                        "the --secret-file of the others"};
    }
    if (user == nullptr) return Denial{.is_unknown = true, .why = "access denied: " + WhyUnknown()};
    const std::optional<std::string> lack = access::Lack(*user, need, call.request);
    if (!lack) return std::nullopt;
    return Denial{.why = "access denied: user '" + user->name + "' lacks " + *lack +
                         "; `rutile access grant` gives it"};
  }

  std::string WhyUnknown() const {
    if (has_secret_) return "the node that has passed the call on knows no such user";
    if (!token_hash_.empty()) return "no user has this token; `rutile access add-user` makes one";
    if (shown_.certificate.empty()) return "show a token (--token-file) or a user's certificate";
    return "no user is known by a certificate for '" + shown_.certificate +
           "'; `rutile access add-user` adds one";
  }

  std::string NameOf(const access::User* user) const {
    return user != nullptr ? user->name : is_node() ? "(secret of the cluster)" : "(unknown)";
  }

  void AuditDenial(const access::User* user, const AskedCall& call, const std::string& why,
                   AccessControl mode) const {
    guard_.denials_.Add();
    const std::optional<std::uint64_t> left_out = guard_.denials_logged_.Admit(guard_.clock_.Now());
    if (!left_out) return;
    RUTILE_LOG(guard_.audit_, kWarn,
               mode == AccessControl::kOn ? "audit: refused" : "audit: would be refused",
               {"user", NameOf(user)}, {"from", shown_.peer}, {"call", call.method}, {"why", why},
               {"left_out_before", std::to_string(*left_out)});
  }

  Guard& guard_;
  const Credentials shown_;
  const std::string token_hash_;  // Compared instead of the token, so that timing tells nothing.
  const bool has_secret_;
};

Guard::Guard(const std::vector<std::string>& secrets, Logger& audit, const Clock& clock)
    : own_secret_(secrets.empty() ? "" : secrets.front()),
      audit_(audit),
      clock_(clock),
      denials_(registry_.AddCounter("rutile_access_denied_total",
                                    "Calls that access control has refused, or would have")) {
  for (const std::string& secret : secrets) secret_hashes_.insert(crypto::Sha256(secret));
}

void Guard::SetPolicy(access::Policy policy) {
  auto next = std::make_shared<const access::Policy>(std::move(policy));
  MutexLock lock(mutex_);
  policy_ = std::move(next);
}

std::shared_ptr<const access::Policy> Guard::policy() const {
  MutexLock lock(mutex_);
  return policy_;
}

std::shared_ptr<const transport::Caller> Guard::CallerOf(Credentials credentials) {
  return std::make_shared<Visitor>(*this, std::move(credentials));
}

transport::Metadata Guard::PassedOn(Credentials credentials) {
  const Visitor visitor(*this, std::move(credentials));
  transport::Metadata metadata = transport::ShowingToken(own_secret_);
  if (visitor.is_node()) return metadata;
  const std::shared_ptr<const access::Policy> known = policy();
  const access::User* const user = visitor.UserIn(*known);
  metadata.emplace_back(transport::kOnBehalfOf, user == nullptr ? "" : user->name);
  return metadata;
}

bool Guard::IsNode(const transport::Caller& caller) {
  return static_cast<const Visitor&>(caller).is_node();
}

}  // namespace rutile::rpc
