#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>

#include "client/raw/raw_core.h"
#include "client/raw_client.h"
#include "client/routing/page_size.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

Status CheckRange(const std::string& start, const std::string& end, bool reverse) {
  const std::string& low = reverse ? end : start;
  const std::string& high = reverse ? start : end;
  if (high.empty() || low < high) return {};
  return Refusal(reverse ? "the range is empty: a reverse scan goes from a higher start down"
                         : "the range is empty: its start is not below its end");
}

std::uint64_t PairsOf(const ScanOptions& options) {
  return options.limit == ScanOptions::kNoLimit ? std::numeric_limits<std::uint64_t>::max()
                                                : options.limit;
}

}  // namespace

class RawScan::State : public std::enable_shared_from_this<State> {
 public:
  State(std::shared_ptr<RawCore> core, const std::string& start, const std::string& end,
        const ScanOptions& options)
      : core_(std::move(core)),
        options_(options),
        refused_(CheckRange(start, end, options.reverse)),
        from_(options.reverse ? core_->form().ToSentTop(start) : core_->form().ToSent(start)),
        end_(options.reverse ? core_->form().ToSent(end) : core_->form().ToSentEnd(end)),
        left_(PairsOf(options)),
        page_(core_->options().page_bytes, options.key_only) {}

  void Next(Done done) {
    if (!refused_.ok()) return done(refused_);
    if (left_ == 0) return done(std::vector<Pair>());
    const std::uint32_t limit =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(left_, page_.pairs()));
    kvrpcpb::RawScanRequest request;
    request.set_start_key(from_);
    request.set_end_key(end_);
    request.set_limit(limit);
    request.set_key_only(options_.key_only);
    request.set_reverse(options_.reverse);
    core_->Run<kvrpcpb::RawScanResponse>(
        {.method = "/tikvpb.Tikv/RawScan",
         .key = core_->form().ToPlace(from_),
         .below = options_.reverse},
        std::move(request),
        [self = shared_from_this(), limit, done = std::move(done)](
            Result<kvrpcpb::RawScanResponse> reply, const Route& route) mutable {
          if (reply.ok()) return self->Take(std::move(reply).value(), route, limit, done);
          const bool is_too_large = reply.status().code() == Code::kResourceExhausted;
          if (is_too_large && self->page_.Shrink()) return self->Next(std::move(done));
          done(reply.status());
        });
  }

 private:
  void Take(kvrpcpb::RawScanResponse response, const Route& route, std::uint32_t limit,
            const Done& done) {
    std::vector<Pair> found;
    std::size_t bytes = 0;
    std::string last;
    for (kvrpcpb::KvPair& pair : *response.mutable_kvs()) {
      if (pair.has_error()) {
        if (page_.Limit()) return Next(done);
        return done(Refusal(pair.error().abort()));
      }
      if (!core_->form().IsOurs(pair.key())) {
        return done(Status(Code::kInternal, "a scan returned a key of another keyspace"));
      }
      bytes += pair.key().size() + pair.value().size();
      found.emplace_back(core_->form().ToUser(pair.key()), std::move(*pair.mutable_value()));
      last = std::move(*pair.mutable_key());
    }
    if (found.size() >= limit) {
      GoOnBehind(std::move(last));
    } else {
      Result<std::string> next = core_->NextOf(route, end_, options_.reverse);
      if (!next.ok()) return done(next.status());
      from_ = std::move(next).value();
      is_over_ = from_.empty();
    }
    left_ = is_over_ ? 0 : left_ - std::min<std::uint64_t>(left_, found.size());
    page_.OnPage(found.size(), bytes);
    // A region may have none.
    if (found.empty() && left_ > 0) return Next(done);
    done(std::move(found));
  }

  // This region may have more keys behind the last one that was found.
  void GoOnBehind(std::string last) {
    from_ = std::move(last);
    if (!options_.reverse) from_ += '\0';
    is_over_ = options_.reverse ? from_ <= end_ : !end_.empty() && from_ >= end_;
  }

  const std::shared_ptr<RawCore> core_;
  const ScanOptions options_;
  const Status refused_;
  // What is left of the range, in the form that is sent.
  std::string from_;
  const std::string end_;
  bool is_over_ = false;
  std::uint64_t left_;  // Pairs that are still wanted.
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

namespace {

struct Gathering {
  std::unique_ptr<RawScan> scan;
  std::vector<RawScan::Pair> found;
  RawScan::Done done;
};

void Gather(const std::shared_ptr<Gathering>& gathering) {
  gathering->scan->Next([gathering](Result<std::vector<RawScan::Pair>> page) {
    if (!page.ok()) return gathering->done(page.status());
    if (page.value().empty()) return gathering->done(std::move(gathering->found));
    for (RawScan::Pair& pair : page.value()) gathering->found.push_back(std::move(pair));
    Gather(gathering);
  });
}

}  // namespace

void RawClient::Scan(const std::string& start, const std::string& end, ScanOptions options,
                     Done<std::vector<Pair>> done) {
  const auto gathering = std::make_shared<Gathering>();
  gathering->scan = OpenScan(start, end, options);
  gathering->done = std::move(done);
  Gather(gathering);
}

}  // namespace rutile::client
