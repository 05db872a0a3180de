#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace google::protobuf {
class MessageLite;
}  // namespace google::protobuf

namespace rutile::transport {

// The identity behind a call. Its checks use the caller's current permissions. Thread-safe.
class Caller {
 public:
  // Says why a call is rejected.
  struct Denial {
    bool is_unauthenticated = false;  // Otherwise the caller is known but lacks a permission.
    std::string why = {};
  };

  virtual ~Caller() = default;
  // Returns nullopt if the call is allowed. `request` is null when a stream is opened. For
  // BatchCommands, it is a single command.
  virtual std::optional<Denial> Admit(std::string_view method,
                                      const google::protobuf::MessageLite* request) const = 0;
  // Writes the audit record of a call that has ended.
  using Audit = std::function<void(const Status&, const google::protobuf::MessageLite& response)>;
  // Works like Admit(), but does not record an allowed call. It sets `*audit` if the call needs a
  // record, so that this can have the outcome.
  virtual std::optional<Denial> AdmitUnary(std::string_view method,
                                           const google::protobuf::MessageLite* request,
                                           Audit* /*audit*/) const {
    return Admit(method, request);
  }
  // Returns whether the caller may read `key`. It is for calls whose keys are not in the request.
  virtual bool MayRead(std::string_view key) const = 0;
  // Returns a number that changes whenever the permissions may have changed. A long-lived stream
  // repeats its checks then.
  virtual std::uint64_t policy_version() const { return 0; }
};

}  // namespace rutile::transport
