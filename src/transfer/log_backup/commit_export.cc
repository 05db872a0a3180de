#include "transfer/log_backup/commit_export.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "transfer/backup/cluster_calls.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {

Status CommitExport::Run(const BackupRange& scope, std::uint64_t since, SegmentWriter& writer) {
  if (since != tokens_ts_) change_tokens_.clear();
  RUTILE_RETURN_IF_ERROR(writer.BeginSpans());
  RUTILE_ASSIGN_OR_RETURN(const auto subranges, cluster_.DivideAtRegions(false, KeysOf(scope)));
  ChangeTokens change_tokens;
  job::WorkRunner work(work_, 0);
  RUTILE_RETURN_IF_ERROR(work.Run(subranges.size(), [&](std::size_t i) {
    return CopyRange(RangeOf(false, subranges[i]), since, work, writer, &change_tokens);
  }));
  change_tokens_ = std::move(change_tokens);
  tokens_ts_ = writer.timestamp();
  return {};
}

Status CommitExport::CopyRange(const BackupRange& range, std::uint64_t since, job::WorkRunner& work,
                               SegmentWriter& writer, ChangeTokens* change_tokens) {
  ExportRequest request;
  *request.mutable_range() = range;
  request.set_since(since);
  request.set_timestamp(writer.timestamp());
  request.set_page_bytes(std::min<std::uint64_t>(span_bytes_, 256 << 10));
  std::string list, first = range.lower();
  for (bool has_more = true; has_more;) {
    // A token describes the keys of one page, so it is valid only for exactly the same range.
    const std::string range_key = request.range().SerializeAsString();
    const auto token = change_tokens_.find(range_key);
    request.set_unchanged_since(token == change_tokens_.end() ? "" : token->second);
    RUTILE_ASSIGN_OR_RETURN(const ExportResponse page, ExportTransactional(cluster_, &request));
    RUTILE_RETURN_IF_ERROR(work.ReportProgress(0, page.pairs().size()));
    list += page.pairs();
    has_more = page.has_next();
    request.mutable_range()->set_lower(page.next());
    request.set_first_at(page.next_at());
    // All commits of a key are in one span.
    if (!list.empty() && (!has_more || (list.size() >= span_bytes_ && page.next_at() == 0))) {
      const KeyRange keys{std::exchange(first, page.next()),
                          has_more ? page.next() : range.upper()};
      RUTILE_RETURN_IF_ERROR(writer.AddSpan(RangeOf(false, keys), std::exchange(list, {})));
    }
    MutexLock lock(mutex_);
    if (!page.mark().empty()) (*change_tokens)[range_key] = page.mark();
  }
  return {};
}

}  // namespace rutile::backup
