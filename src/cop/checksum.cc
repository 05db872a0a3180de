// ADMIN CHECKSUM TABLE: the CRC-64 of each pair, all joined by XOR.
#include "codec/crc64.h"
#include "cop/job.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {
namespace {

class ChecksumJob final : public Job {
 public:
  explicit ChecksumJob(tipb::ChecksumRewriteRule rule) : rule_(std::move(rule)) {}

  // A restored table is summed up as it was under its former id.
  void Take(std::string_view key, std::string_view value, mvcc::Timestamp /*commit*/) override {
    if (!key.starts_with(rule_.new_prefix())) {
      lacks_prefix_ = true;
      return;
    }
    key.remove_prefix(rule_.new_prefix().size());
    const std::string& prefix = rule_.old_prefix();
    sums_.set_checksum(sums_.checksum() ^
                       codec::Crc64(value, codec::Crc64(key, codec::Crc64(prefix))));
    sums_.set_total_kvs(sums_.total_kvs() + 1);
    sums_.set_total_bytes(sums_.total_bytes() + prefix.size() + key.size() + value.size());
  }

  Result<std::string> Finish() override {
    if (!lacks_prefix_) return sums_.SerializeAsString();
    return Status(Code::kInvalidArgument,
                  "a key lacks the prefix that the checksum's rule replaces");
  }

 private:
  const tipb::ChecksumRewriteRule rule_;
  tipb::ChecksumResponse sums_;
  bool lacks_prefix_ = false;
};

}  // namespace

Result<JobPtr> MakeChecksumJob(std::string_view request) {
  tipb::ChecksumRequest parsed;
  RUTILE_RETURN_IF_ERROR(ParseRequest(request, &parsed));
  if (parsed.algorithm() != tipb::Crc64_Xor) {
    return Status(Code::kUnimplemented,
                  "checksum algorithm " + std::to_string(parsed.algorithm()) + " is not supported");
  }
  return JobPtr(std::make_unique<ChecksumJob>(parsed.rule()));
}

}  // namespace rutile::cop
