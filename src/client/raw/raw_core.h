#pragma once

#include <memory>
#include <string>

#include "base/status.h"
#include "client/raw_client.h"
#include "client/routing/key_codec.h"
#include "client/routing/region_request_sender.h"

namespace rutile::client {

// What raw calls of one client share: routes, attempts, and the form of its keys. Internal to the
// room. Safe from any thread.
class RawCore : public Operations {
 public:
  RawCore(const RawClientOptions& options, Connect connect, const Clock& clock, Executor& executor);

  const KeyForm& form() const { return form_; }
  using Operations::options;

  // Where what goes through a range goes on behind the region, up to `end`, or down to it; empty:
  // it is through. In the form that is sent.
  Result<std::string> NextOf(const Route& route, const std::string& end, bool reverse) const;

 private:
  const KeyForm form_;
};

// What a store has against the arguments of a call; or its data are damaged, and it says so first.
inline Status Refusal(const std::string& error) {
  for (const Code code : {Code::kCorruption, Code::kIoError}) {
    const std::string begin = std::string(ToString(code)) + ": ";
    if (error.starts_with(begin)) return Status(code, error.substr(begin.size()));
  }
  return Status(Code::kInvalidArgument, error);
}

}  // namespace rutile::client
