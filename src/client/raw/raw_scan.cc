// Implements RawScan and RawClient's scans, which read a key range page by page across regions.

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "client/raw/raw_core.h"
#include "client/raw_client.h"
#include "client/routing/page_size.h"
#include "client/routing/region_cursor.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

Status CheckRange(const std::string& start, const std::string& end, bool reverse) {
  const std::string& low = reverse ? end : start;
  const std::string& high = reverse ? start : end;
  if (high.empty() || low < high) return {};
  return StoreError(reverse
                        ? "the range is empty: the start of a reverse scan must be above its end"
                        : "the range is empty: its start is not below its end");
}

RegionCursor NewCursor(const KeyCodec& keys, const std::string& start, const std::string& end,
                       bool reverse) {
  return {reverse ? KeyRange{keys.EncodeKey(end), keys.EncodeReverseStartKey(start)}
                  : KeyRange{keys.EncodeKey(start), keys.EncodeEndKey(end)},
          {.is_encoded = !keys.is_identity(), .is_reverse = reverse}};
}

std::uint64_t PairLimit(const ScanOptions& options) {
  return options.limit == ScanOptions::kNoLimit ? std::numeric_limits<std::uint64_t>::max()
                                                : options.limit;
}

// Appends all further pages of `scan` to `found`, and passes that to `done`.
void ReadRemainingPages(const std::shared_ptr<RawScan>& scan,
                        const std::shared_ptr<std::vector<RawScan::Pair>>& found,
                        RawScan::Done done) {
  scan->Next([scan, found, done = std::move(done)](Result<std::vector<RawScan::Pair>> page) {
    if (!page.ok()) return done(page.status());
    if (page.value().empty()) return done(std::move(*found));
    for (RawScan::Pair& pair : page.value()) found->push_back(std::move(pair));
    ReadRemainingPages(scan, found, done);
  });
}

}  // namespace

// The position of a scan. It is shared with the request in progress, which may outlive the RawScan.
class RawScan::State : public std::enable_shared_from_this<State> {
 public:
  State(std::shared_ptr<RawCore> core, const std::string& start, const std::string& end,
        const ScanOptions& options)
      : core_(std::move(core)),
        options_(options),
        range_status_(CheckRange(start, end, options.reverse)),
        cursor_(NewCursor(core_->key_codec(), start, end, options.reverse)),
        remaining_(PairLimit(options)),
        page_(core_->options().page_bytes, options.key_only) {}

  void Next(Done done) {
    if (!range_status_.ok()) return done(range_status_);
    if (remaining_ == 0) return done(std::vector<Pair>());
    const std::uint32_t limit =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(remaining_, page_.pairs()));
    kvrpcpb::RawScanRequest request;
    request.set_start_key(cursor_.start());
    request.set_end_key(cursor_.end());
    request.set_limit(limit);
    request.set_key_only(options_.key_only);
    request.set_reverse(options_.reverse);
    core_->Run<kvrpcpb::RawScanResponse>(
        {.method = "/tikvpb.Tikv/RawScan",
         .key = cursor_.RegionKey(),
         .is_end_key = options_.reverse},
        std::move(request),
        [self = shared_from_this(), limit, done = std::move(done)](
            Result<kvrpcpb::RawScanResponse> reply, const Route& route) mutable {
          if (reply.ok()) return self->OnResponse(std::move(reply).value(), route, limit, done);
          const bool is_too_large = reply.status().code() == Code::kResourceExhausted;
          if (is_too_large && self->page_.Shrink()) return self->Next(std::move(done));
          done(reply.status());
        });
  }

 private:
  void OnResponse(kvrpcpb::RawScanResponse response, const Route& route, std::uint32_t limit,
                  const Done& done) {
    std::vector<Pair> found;
    std::size_t bytes = 0;
    std::string last;
    for (kvrpcpb::KvPair& pair : *response.mutable_kvs()) {
      if (pair.has_error()) {
        if (page_.Limit()) return Next(done);
        return done(StoreError(pair.error().abort()));
      }
      if (!core_->key_codec().IsInKeyspace(pair.key())) {
        return done(Status(Code::kInternal, "a scan returned a key from another keyspace"));
      }
      bytes += pair.key().size() + pair.value().size();
      found.emplace_back(core_->key_codec().DecodeKey(pair.key()),
                         std::move(*pair.mutable_value()));
      last = std::move(*pair.mutable_key());
    }
    found.size() >= limit ? cursor_.SkipKey(last) : cursor_.SkipRegion(route);
    remaining_ =
        cursor_.is_done() ? 0 : remaining_ - std::min<std::uint64_t>(remaining_, found.size());
    page_.OnPage(found.size(), bytes, core_->batch_size());
    // An empty page would signal the end of the scan, so skip regions without keys.
    if (found.empty() && remaining_ > 0) return Next(done);
    done(std::move(found));
  }

  const std::shared_ptr<RawCore> core_;
  const ScanOptions options_;
  const Status range_status_;
  RegionCursor cursor_;
  std::uint64_t remaining_;  // How many more pairs the scan may return.
  PageSize page_;
};

RawScan::RawScan(std::shared_ptr<State> state) : state_(std::move(state)) {}
RawScan::~RawScan() = default;

void RawScan::Next(Done done) { state_->Next(std::move(done)); }

std::unique_ptr<RawScan> RawClient::OpenScan(const std::string& start, const std::string& end,
                                             const ScanOptions& options) {
  return std::unique_ptr<RawScan>(
      new RawScan(std::make_shared<RawScan::State>(core_, start, end, options)));
}

void RawClient::Scan(const std::string& start, const std::string& end, ScanOptions options,
                     Done<std::vector<Pair>> done) {
  ReadRemainingPages(OpenScan(start, end, options), std::make_shared<std::vector<Pair>>(),
                     std::move(done));
}

}  // namespace rutile::client
