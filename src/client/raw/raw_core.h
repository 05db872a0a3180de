#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"
#include "client/raw_client.h"
#include "client/routing/key_codec.h"
#include "client/routing/region_request_sender.h"
#include "client/routing/tikv_errors.h"
#include "transport/received_error.h"

namespace rutile::client {

// The state that all operations of one RawClient share: the request sender, with its region cache,
// and the key codec. Internal to this module. Thread-safe.
class RawCore : public RegionRequestSender {
 public:
  RawCore(const RawClientOptions& options, Connect connect, const Clock& clock, Executor& executor);

  const KeyCodec& key_codec() const { return key_codec_; }
  using RegionRequestSender::options;

  enum class TtlSupport : std::uint8_t { kUnknown, kNo, kYes };
  TtlSupport ttl_support() const { return ttl_support_; }
  void set_ttl_support(TtlSupport support) { ttl_support_ = support; }

 private:
  const KeyCodec key_codec_;
  std::atomic<TtlSupport> ttl_support_ =
      key_codec_.is_identity() ? TtlSupport::kUnknown : TtlSupport::kYes;
};

// Converts the error string of a raw response. It means an invalid argument, unless its prefix
// reports corruption or an I/O error.
inline Status StoreError(const std::string& error) {
  for (const Code code : {Code::kCorruption, Code::kIoError}) {
    const std::string begin = std::string(ToString(code)) + ": ";
    if (error.starts_with(begin)) return Status(code, error.substr(begin.size()));
  }
  return transport::ReceivedError(Code::kInvalidArgument, WithTikvAdvice(error));
}

}  // namespace rutile::client
