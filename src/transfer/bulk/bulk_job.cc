#include "transfer/bulk/bulk_job.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <optional>

#include "base/printable.h"

namespace rutile::bulk {

using client::RawClient;

void BulkJob::Count(const RawClient::Pair& pair) {
  ++progress_.pairs;
  progress_.bytes += pair.first.size() + pair.second.size();
}

Status BulkJob::ReportProgress() {
  progress_.elapsed = process_.Now() - began_;
  on_progress_(progress_);
  return process_.CheckStop();
}

Status BulkJob::CallForEach(std::size_t count,
                            const std::function<void(std::size_t, RawClient::StatusDone)>& start) {
  // Many small calls time out behind each other on a slow link, so a round aims at about a second.
  constexpr std::size_t kMinConcurrentCalls = 8, kMaxConcurrentCalls = 128;
  for (std::size_t begin = 0, calls = kMinConcurrentCalls; begin < count;) {
    const Instant began = process_.Now();
    RUTILE_RETURN_IF_ERROR(process_.CheckStop());
    std::vector<Status> results(std::min(calls, count - begin));
    std::atomic<std::size_t> pending = results.size();
    process_.Await<bool>([&](const auto& done) {
      for (std::size_t i = 0; i < results.size(); ++i) {
        start(begin + i, [&, i, done](Status status) {
          results[i] = std::move(status);
          if (--pending == 0) done(true);
        });
      }
    });
    for (Status& result : results) RUTILE_RETURN_IF_ERROR(std::move(result));
    begin += results.size();
    const bool was_slow = process_.Now() - began > Seconds(1);
    calls = std::clamp(was_slow ? calls / 2 : calls * 2, kMinConcurrentCalls, kMaxConcurrentCalls);
  }
  return {};
}

Status BulkJob::Scan(const ScanRequest& request,
                     const std::function<Status(const Entries&)>& visit) {
  const auto scan = cluster_.raw().OpenScan(request.start, request.end, request.options);
  const auto next = [&](const auto& done) { scan->Next(done); };
  while (true) {
    RUTILE_RETURN_IF_ERROR(ReportProgress());
    RUTILE_ASSIGN_OR_RETURN(auto pairs, process_.Await<Result<std::vector<RawClient::Pair>>>(next));
    if (pairs.empty()) return {};
    std::vector<std::optional<std::uint64_t>> ttls(pairs.size(), 0);
    const auto fetch_ttl = [&](std::size_t i, const RawClient::StatusDone& done) {
      cluster_.raw().GetTimeToLive(pairs[i].first, [&ttls, i, done](const auto& ttl) {
        if (ttl.ok()) ttls[i] = ttl.value();
        done(ttl.status());
      });
    };
    if (request.with_ttl) RUTILE_RETURN_IF_ERROR(CallForEach(pairs.size(), fetch_ttl));
    Entries page;
    for (std::size_t i = 0; i < pairs.size(); ++i) {
      // A key without a TTL result has expired or been deleted since the scan.
      if (ttls[i]) page.push_back({std::move(pairs[i]), *ttls[i]});
    }
    if (!page.empty()) RUTILE_RETURN_IF_ERROR(visit(page));
    for (const cmd::PairWithTtl& entry : page) Count(entry.pair);
  }
}

Status BulkJob::DeleteRange(const KeyRange& range) {
  const client::KeyCodec keys = cluster_.raw_codec();
  const KeyRange encoded{keys.EncodeKey(range.lower), keys.EncodeEndKey(range.upper)};
  RUTILE_ASSIGN_OR_RETURN(const auto parts, cluster_.DivideAtRegions(/*is_raw=*/true, encoded));
  for (const KeyRange& part : parts) {
    // A boundary that is shorter than the keyspace prefix can lie just before the keyspace's end.
    if (!keys.IsInKeyspace(part.lower)) break;
    const std::string start = keys.DecodeKey(part.lower);
    const std::string end =
        keys.IsInKeyspace(part.upper) ? keys.DecodeKey(part.upper) : range.upper;
    Status status = ReportProgress();
    if (status.ok()) status = cluster_.CallRaw(&RawClient::DeleteRange, start, end);
    if (status.ok()) continue;
    if (start == range.lower && process_.CheckStop().ok()) return status;
    return status.WithMessage(fmt::format(
        "{}; the range's keys below {} are deleted. To resume, run the same command again",
        status.message(), client::DisplayKey(start)));
  }
  return {};
}

Result<std::string> BulkJob::DescribeRange(const KeyRange& range) {
  ScanRequest request{.start = range.lower, .end = range.upper};
  request.options.key_only = true;
  std::string first, extent;
  RUTILE_RETURN_IF_ERROR(Scan(request, [&](const Entries& page) {
    if (extent.empty()) first = Printable(page.front().pair.first);
    extent = fmt::format(", from '{}' to '{}'", first, Printable(page.back().pair.first));
    return Status();
  }));
  return fmt::format("{} raw keys{}", progress_.pairs, extent);
}

Status BulkJob::Put(Entries entries) {
  std::vector<RawClient::Pair> without_ttl;
  std::map<std::string, cmd::PairWithTtl> with_ttl;  // Holds the last pair for each key.
  for (cmd::PairWithTtl& one : entries) {
    if (one.ttl_seconds == 0) {
      with_ttl.erase(one.pair.first);
      without_ttl.push_back(std::move(one.pair));
    } else {
      with_ttl.insert_or_assign(one.pair.first, std::move(one));
    }
  }
  RUTILE_RETURN_IF_ERROR(cluster_.CallRaw(&RawClient::BatchPut, std::move(without_ttl)));
  auto next = with_ttl.begin();
  return CallForEach(with_ttl.size(), [&](std::size_t /*i*/, RawClient::StatusDone done) {
    auto& [pair, ttl_seconds] = (next++)->second;
    cluster_.raw().Put(std::move(pair.first), std::move(pair.second), ttl_seconds, std::move(done));
  });
}

}  // namespace rutile::bulk
