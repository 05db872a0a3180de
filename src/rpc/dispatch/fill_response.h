#pragma once

#include <string>
#include <utility>

#include "base/exceptions.h"

namespace rutile::rpc {

// Runs `fill`, which puts a result into the response of a TiKV call. It may run on the apply
// thread, which an exception must not reach. If it throws, the response says that the result is
// undetermined, because a write has already taken effect by then.
template <class Response, class Fill>
void FillResponse(Response* response, Fill&& fill) {
  const Status status = CatchExceptions("building a response", std::forward<Fill>(fill));
  if (status.ok()) return;
  response->Clear();
  auto* error = response->mutable_region_error();
  error->set_message(std::string(status.message()));
  error->mutable_undetermined_result()->set_message(error->message());
}

// The fill function of a call that has no value to put into its response.
struct IgnoreValue {
  void operator()(const auto& /*value*/, auto* /*response*/) const {}
};

}  // namespace rutile::rpc
