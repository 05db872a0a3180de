#include "rpc/services/coprocessor_calls.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "codec/memcomparable.h"
#include "cop/query.h"
#include "kv/txn_scheduler.h"
#include "rpc/services/convert.h"
#include "rpc/services/txn_errors.h"
#include "rpc/services/txn_requests.h"

namespace rutile::rpc {
namespace {

using ProtoRanges = google::protobuf::RepeatedPtrField<coprocessor::KeyRange>;

// Of a request that names no limit.
constexpr Duration kLongestQuery = Seconds(60);

// A query of one region, turn after turn.
class QueryWalk {
 public:
  QueryWalk(cop::Request request, const Clock& clock, std::shared_ptr<cop::Answer> answer)
      : request_(std::move(request)), clock_(clock), answer_(std::move(answer)) {}

  Result<bool> operator()(const store::ReadView& data, const mvcc::View& view,
                          const mvcc::LockMap& locks) {
    // That turn is on a thread that serves point reads.
    if (data.turn->is_first()) return false;
    if (query_ == nullptr) {
      RUTILE_RETURN_IF_ERROR(CheckWithin(data.region));
      RUTILE_ASSIGN_OR_RETURN(query_,
                              cop::Query::Prepare(request_, {.snapshot = data.snapshot,
                                                             .view = view,
                                                             .locks = locks,
                                                             .within = store::BoundsOf(data.region),
                                                             .clock = clock_}));
    }
    kv::NoteKey(data, request_.ranges.front().lower);
    RUTILE_ASSIGN_OR_RETURN(const cop::Query::Progress progress, query_->Step());
    data.turn->Step(progress.read_bytes);
    data.turn->Keep(progress.grown_bytes);
    if (!progress.is_done) return false;
    RUTILE_ASSIGN_OR_RETURN(*answer_, query_->Finish());
    return true;
  }

 private:
  // What lies beyond the region would be left out without a word.
  Status CheckWithin(const store::Region& region) const {
    const bool fits = std::ranges::all_of(request_.ranges, [&](const KeyRange& range) {
      return region.end_key.empty() ||
             (!range.upper.empty() && codec::EncodeMemcomparable(range.upper) <= region.end_key);
    });
    if (fits) return {};
    return Status(Code::kInvalidArgument,
                  "a range goes beyond the end of region " + ToString(region.id));
  }

  cop::Request request_;
  const Clock& clock_;
  std::shared_ptr<cop::Answer> answer_;
  std::unique_ptr<cop::Query> query_;
};

template <class Response>
void FillQueryAnswer(const kv::TxnReply<kv::Walked>& reply, cop::Answer& answer, Response* out) {
  if (const auto* error = std::get_if<store::RegionError>(&reply)) {
    return ToProto(*error, out->mutable_region_error());
  }
  if (const auto* status = std::get_if<Status>(&reply)) {
    return out->set_other_error(std::string(status->message()));
  }
  if (answer.lock) return ToProto(*answer.lock, out->mutable_locked());
  out->set_data(std::move(answer.data));
  if constexpr (requires { out->mutable_range(); }) {
    if (!answer.page) return;
    out->mutable_range()->set_start(std::move(answer.page->lower));
    out->mutable_range()->set_end(std::move(answer.page->upper));
  }
}

// From the lowest to the highest key of any.
KeyRange SpanOf(const std::vector<KeyRange>& ranges) {
  KeyRange span = ranges.front();
  for (const KeyRange& range : ranges) {
    if (range.lower < span.lower) span.lower = range.lower;
    if (!span.upper.empty() && (range.upper.empty() || range.upper > span.upper)) {
      span.upper = range.upper;
    }
  }
  return span;
}

// The regions of one request. It is answered when all of them are.
class QueryOfRegions : public std::enable_shared_from_this<QueryOfRegions> {
 public:
  QueryOfRegions(const CoprocessorParts& parts, int regions, UniqueFunction<void()> done)
      : parts_(parts), left_(regions), done_(std::move(done)) {}

  template <class Response>
  void Ask(const kvrpcpb::Context& context, const ProtoRanges& ranges, cop::Request request,
           const mvcc::View& view, Response* response) {
    for (const coprocessor::KeyRange& range : ranges) {
      request.ranges.push_back({.lower = range.start(), .upper = range.end()});
    }
    if (request.ranges.empty()) {
      response->set_other_error("a coprocessor request needs a range of keys");
      return EndOne();
    }
    store::RequestHeader header = ToHeader(context);
    header.is_query = true;
    if (header.time_limit == Duration()) header.time_limit = kLongestQuery;
    const KeyRange span = SpanOf(request.ranges);
    auto answer = std::make_shared<cop::Answer>();
    parts_.txn.Walk(
        header, span, view, QueryWalk(std::move(request), parts_.clock, answer),
        [self = shared_from_this(), answer, response](const kv::TxnReply<kv::Walked>& reply) {
          FillQueryAnswer(reply, *answer, response);
          self->EndOne();
        });
  }

 private:
  void EndOne() {
    if (--left_ == 0) done_();
  }

  const CoprocessorParts parts_;
  std::atomic<int> left_;
  UniqueFunction<void()> done_;
};

Result<mvcc::View> ViewOfQuery(const Served& served, const coprocessor::Request& request) {
  if (const auto why = Unserved(request.context(), served, codec::KeyMode::kTransactional)) {
    return Status(Code::kInvalidArgument, *why);
  }
  if (served.api != codec::ApiVersion::kV1) {
    return Status(Code::kUnimplemented,
                  "coprocessor requests are not supported in keyspaces; start the cluster with "
                  "--api-version v1");
  }
  if (request.versioned_ranges_size() > 0) {
    return Status(Code::kUnimplemented, "ranges with timestamps of their own are not supported");
  }
  RUTILE_RETURN_IF_ERROR(cop::Query::CheckType(request.tp()));
  return ToView(request.context(), request.start_ts(), /*needs_commits=*/false);
}

}  // namespace

void AnswerCoprocessor(const CoprocessorParts& parts, const coprocessor::Request& request,
                       coprocessor::Response* response, UniqueFunction<void()> done) {
  const Result<mvcc::View> view = ViewOfQuery(parts.served, request);
  if (!view.ok()) {
    response->set_other_error(std::string(view.status().message()));
    return done();
  }
  const auto regions =
      std::make_shared<QueryOfRegions>(parts, 1 + request.tasks_size(), std::move(done));
  cop::Request query{.type = request.tp(),
                     .data = std::make_shared<const std::string>(request.data()),
                     .fills_cache = !request.context().not_fill_cache()};
  for (const coprocessor::StoreBatchTask& task : request.tasks()) {
    kvrpcpb::Context context = request.context();
    context.set_region_id(task.region_id());
    *context.mutable_region_epoch() = task.region_epoch();
    *context.mutable_peer() = task.peer();
    context.clear_term();
    coprocessor::StoreBatchTaskResponse* answer = response->add_batch_responses();
    answer->set_task_id(task.task_id());
    regions->Ask(context, task.ranges(), query, view.value(), answer);
  }
  query.page_rows = request.paging_size();
  regions->Ask(request.context(), request.ranges(), std::move(query), view.value(), response);
}

}  // namespace rutile::rpc
