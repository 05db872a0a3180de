// The handler for ADMIN CHECKSUM TABLE, which computes the XOR of the CRC-64 of all key-value
// pairs.
#include <fmt/core.h>

#include "codec/crc64.h"
#include "cop/codec/request_parser.h"
#include "cop/request_handler.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {
namespace {

class ChecksumHandler final : public RequestHandler {
 public:
  ChecksumHandler(const tipb::ChecksumRewriteRule& rule, Reservation strings)
      : strings_(std::move(strings)),
        new_prefix_(rule.new_prefix()),
        old_prefix_bytes_(rule.old_prefix().size()),
        old_prefix_crc_(codec::Crc64(rule.old_prefix())) {}

  // The rewrite rule gives a restored table the checksum that it had under its former table id.
  void Consume(std::string_view key, std::string_view value,
               mvcc::Timestamp /*commit_ts*/) override {
    if (!key.starts_with(new_prefix_)) {
      lacks_prefix_ = true;
      return;
    }
    key.remove_prefix(new_prefix_.size());
    sums_.set_checksum(sums_.checksum() ^ codec::Crc64(value, codec::Crc64(key, old_prefix_crc_)));
    sums_.set_total_kvs(sums_.total_kvs() + 1);
    sums_.set_total_bytes(sums_.total_bytes() + old_prefix_bytes_ + key.size() + value.size());
  }

  Result<std::string> Finish() override {
    if (lacks_prefix_) {
      return Status(Code::kInvalidArgument,
                    "a key does not start with the prefix of the checksum's rewrite rule");
    }
    // Sums of zero would be encoded in no bytes. TiDB, BR and Lightning take such a response for
    // the end of the result, and skip the remaining regions. So `total_kvs: 0` is spelled out.
    if (sums_.total_kvs() == 0) return std::string("\x10\x00", 2);
    return sums_.SerializeAsString();
  }

 private:
  const Reservation strings_;
  const std::string new_prefix_;
  const std::size_t old_prefix_bytes_;
  const std::uint64_t old_prefix_crc_;
  tipb::ChecksumResponse sums_;
  bool lacks_prefix_ = false;
};

}  // namespace

Result<RequestHandlerPtr> MakeChecksumHandler(std::string_view request,
                                              const Resources& resources) {
  tipb::ChecksumRequest parsed;
  RUTILE_ASSIGN_OR_RETURN(ParsedMemory memory, ParseRequest(request, resources.memory, &parsed));
  if (parsed.algorithm() != tipb::Crc64_Xor) {
    return Status(Code::kUnimplemented, fmt::format("checksum algorithm {} is not supported",
                                                    static_cast<int>(parsed.algorithm())));
  }
  return RequestHandlerPtr(
      std::make_unique<ChecksumHandler>(parsed.rule(), std::move(memory.strings)));
}

}  // namespace rutile::cop
