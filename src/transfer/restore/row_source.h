#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "transfer/repository/file_check.h"
#include "transfer/repository/layers.h"
#include "transfer/restore/restore_plan.h"

namespace rutile::backup {

// A pair to write, with its key already rewritten.
struct Row {
  std::string key = {};
  std::string_view value = {};
  std::uint64_t expires_at = 0;  // For a raw key, in Unix seconds. Zero means never.

  bool HasExpired(std::uint64_t now) const { return expires_at != 0 && expires_at <= now; }
};

// Reads the state that a RestorePlan describes, in parts. Each key that exists at the restored time
// is in exactly one part, with its final value. So parts can be written in any order and repeated,
// and a restore never has to delete. An index of the keys in the log backup tells which part that
// is.
//
// Thread-safe after IndexLog().
class RowSource {
 public:
  struct Part {
    SpanList spans = {};  // One span of the backup, or several of the log backup.
    std::uint64_t bytes = 0;
    bool is_raw = false;
    bool is_log = false;
  };
  struct Rows {
    std::vector<Row> rows = {};  // They are sorted, and point into `files`.
    std::vector<LoadedPairs> files = {};
    std::uint64_t unmapped = 0;  // The selected keys that match no rule.
  };

  // The references must outlive this object.
  RowSource(Repository& repository, const RestorePlan& plan, const std::vector<RewriteRule>& rules);

  // The same arguments give the same parts. Those of transactional keys come first.
  const std::vector<Part>& parts() const { return parts_; }
  // Reads parts until one has a row or is damaged. It does not need the index.
  Result<bool> MayHaveRows(bool is_raw, const job::WorkOptions& work) const;
  Status IndexLog(const job::WorkOptions& work);
  Result<Rows> Load(std::size_t part) const;

 private:
  struct LastCommit {
    pairs::Fingerprint key = {};
    std::uint64_t age = 0;  // The distance from the restored timestamp.
    std::size_t part = 0;
    friend auto operator<=>(const LastCommit&, const LastCommit&) = default;
  };

  bool IsSelected(const BackupSpan& span, bool is_raw) const;
  // Returns whether all raw or all transactional keys are selected. A key that matches no rule must
  // then be reported, or it would be lost unnoticed.
  bool RestoresAllKeys(bool is_raw) const;
  // Returns the newest version of each selected key in a part, in key order.
  Result<std::vector<pairs::Pair>> ReadVersions(const Part& part, Rows* holder) const;
  const RewriteRule* RuleFor(bool is_raw, std::string_view key) const;
  pairs::Fingerprint FingerprintOf(bool is_raw, std::string_view key) const {
    return pairs::Fingerprint::Of(key, plan_.backup.seed() + (is_raw ? 1 : 0));
  }

  Repository& repository_;
  const RestorePlan& plan_;
  std::vector<RewriteRule> rules_;  // They are sorted by their keys.
  std::vector<Part> parts_;
  std::vector<LastCommit> index_;  // It is sorted.
};

}  // namespace rutile::backup
