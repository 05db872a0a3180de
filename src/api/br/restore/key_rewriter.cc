#include "api/br/restore/key_rewriter.h"

#include <cstddef>

#include "base/key_range.h"
#include "codec/keys.h"
#include "engine/kv_engine.h"

namespace rutile::br {
namespace {

constexpr std::size_t kMaxRewritePrefixBytes = 4096;
// BR spells "no upper bound" as the new prefix followed by this.
constexpr std::string_view kOpenEndSuffix = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff";

Status RangeOutsidePrefix() {
  return Status(Code::kInvalidArgument,
                "the requested range does not have the rewrite rule's new key prefix");
}

}  // namespace

Result<KeyRewriter> KeyRewriter::Create(const import_sstpb::DownloadRequest& request,
                                        bool includes_end) {
  const std::string& old_prefix = request.rewrite_rule().old_key_prefix();
  const std::string& new_prefix = request.rewrite_rule().new_key_prefix();
  if (old_prefix.size() > kMaxRewritePrefixBytes || new_prefix.size() > kMaxRewritePrefixBytes) {
    return Status(Code::kInvalidArgument, "a key prefix of the rewrite rule exceeds 4 KiB");
  }
  KeyRewriter rewriter;
  rewriter.has_user_keys_ = request.request_type() == import_sstpb::Keyspace;
  rewriter.old_prefix_ = old_prefix;
  rewriter.new_prefix_ = new_prefix;
  const auto old_key = [&](const std::string& key) {
    return old_prefix + key.substr(new_prefix.size());
  };
  const auto stored = [&](const std::string& key) {
    return codec::DataKey(rewriter.has_user_keys_ ? codec::EncodeMemcomparable(key) : key);
  };

  const import_sstpb::Range& range = request.sst().range();
  if (!range.start().empty()) {
    if (!range.start().starts_with(new_prefix)) return RangeOutsidePrefix();
    rewriter.begin_ = stored(old_key(range.start()));
  }
  if (range.end().empty()) return rewriter;
  const bool is_open =
      !request.sst().end_key_exclusive() && range.end() == new_prefix + std::string(kOpenEndSuffix);
  if (is_open || range.end() == KeyRange::WithPrefix(new_prefix).upper) {
    const std::string end = KeyRange::WithPrefix(old_prefix).upper;
    if (!end.empty()) rewriter.end_ = stored(end);
    return rewriter;
  }
  if (!range.end().starts_with(new_prefix)) return RangeOutsidePrefix();
  rewriter.end_ = stored(old_key(range.end()));
  if (includes_end) rewriter.end_->push_back('\0');
  return rewriter;
}

Result<std::string_view> KeyRewriter::Rewrite(std::string_view key) {
  if (!key.starts_with(codec::kDataPrefix)) {
    return Status(Code::kCorruption, "a key lacks TiKV's prefix 'z'");
  }
  std::string_view plain = key.substr(1);
  std::string_view version;
  if (has_user_keys_) {
    if (plain.size() <= engine::kVersionBytes ||
        !decoder_.Decode(plain.substr(0, plain.size() - engine::kVersionBytes))) {
      return Status(Code::kCorruption, "a key is not an encoded key with a timestamp");
    }
    version = plain.substr(plain.size() - engine::kVersionBytes);
    plain = decoder_.decoded();
  }
  if (!plain.starts_with(old_prefix_)) {
    return Status(Code::kInvalidArgument, "a key lacks the rewrite rule's old key prefix");
  }
  if (old_prefix_ == new_prefix_) return key;
  plain.remove_prefix(old_prefix_.size());
  if (!has_user_keys_) {
    rewritten_.assign(1, codec::kDataPrefix).append(new_prefix_).append(plain);
  } else if (old_prefix_.size() == new_prefix_.size()) {
    // Only the table id changes, as usual. The marker after each eight bytes stays where it is.
    rewritten_.assign(key);
    for (std::size_t i = 0; i < new_prefix_.size(); ++i) rewritten_[1 + i + i / 8] = new_prefix_[i];
  } else {
    rewritten_.assign(new_prefix_).append(plain);
    rewritten_ = codec::DataKey(codec::EncodeMemcomparable(rewritten_)).append(version);
  }
  return std::string_view(rewritten_);
}

}  // namespace rutile::br
