#include "client/raw/raw_batch.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <utility>

#include "client/routing/page_size.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

using Pair = RawClient::Pair;

// An upper bound on the encoding overhead of one pair, in a request and in the Raft log.
constexpr std::size_t kPairOverhead = 64;

void SetPairs(const std::vector<Pair>& pairs, std::size_t begin, std::size_t count,
              kvrpcpb::RawBatchPutRequest* request) {
  request->set_for_cas(true);
  request->clear_pairs();
  for (std::size_t i = begin; i < begin + count; ++i) {
    kvrpcpb::KvPair* added = request->add_pairs();
    added->set_key(pairs[i].first);
    added->set_value(pairs[i].second);
  }
}
void SetPairs(const std::vector<Pair>& pairs, std::size_t begin, std::size_t count,
              kvrpcpb::RawBatchDeleteRequest* request) {
  request->set_for_cas(true);
  request->clear_keys();
  for (std::size_t i = begin; i < begin + count; ++i) request->add_keys(pairs[i].first);
}

// Writes a batch of puts or deletes, one request at a time. For deletes, the values are empty.
template <class Request, class Response>
class BatchWrite : public std::enable_shared_from_this<BatchWrite<Request, Response>> {
 public:
  BatchWrite(std::shared_ptr<RawCore> core, std::string method, std::vector<Pair> pairs,
             RawClient::StatusDone done)
      : core_(std::move(core)),
        method_(std::move(method)),
        pairs_(std::move(pairs)),
        max_pairs_(std::max<std::size_t>(core_->options().batch_pairs, 1)),
        done_(std::move(done)) {}

  void Run() {
    if (written_ == pairs_.size()) return done_(Status());
    max_sent_ = 0;
    *has_unanswered_attempt_ = false;
    core_->template Run<Response>(
        {.method = method_,
         .key = core_->key_codec().EncodeRegionKey(pairs_[written_].first),
         .effect = RequestSpec::Effect::kWrite,
         .has_unanswered_attempt = has_unanswered_attempt_,
         .can_split = max_pairs_ > 1},
        Request(),
        [self = this->shared_from_this()](const Route& route, Request* request) {
          self->sent_ = self->CountFor(route);
          self->max_sent_ = std::max(self->max_sent_, self->sent_);
          SetPairs(self->pairs_, self->written_, self->sent_, request);
        },
        [self = this->shared_from_this()](const Result<Response>& reply, const Route&) {
          self->OnResponse(reply);
        });
  }

 private:
  // Returns how many of the remaining pairs go into the next request. It is at least one, because
  // `route` was looked up for the first of them.
  std::size_t CountFor(const Route& route) const {
    std::size_t max_bytes = core_->options().batch_bytes;
    if (core_->options().adaptive_batches) {
      max_bytes = std::min(max_bytes, core_->batch_size().write_bytes());
    }
    std::size_t bytes = 0;
    std::size_t count = 0;
    for (std::size_t i = written_; i < pairs_.size() && count < max_pairs_; ++i, ++count) {
      const auto& [key, value] = pairs_[i];
      bytes += key.size() + value.size() + kPairOverhead;
      if (count == 0) continue;
      if (bytes > max_bytes) break;
      if (!route.Contains(core_->key_codec().EncodeRegionKey(key))) break;
    }
    return count;
  }

  void OnResponse(const Result<Response>& reply) {
    if (*has_unanswered_attempt_) may_be_written_ = std::max(may_be_written_, written_ + max_sent_);
    if (reply.status().code() == Code::kResourceExhausted && max_pairs_ > 1) {
      max_pairs_ = std::max<std::size_t>(sent_ / 2, 1);
      return Run();
    }
    if (!reply.ok()) return done_(WithProgress(reply.status()));
    if (!reply.value().error().empty())
      return done_(WithProgress(StoreError(reply.value().error())));
    written_ += sent_;
    Run();
  }

  // Appends to the error which keys were written, which may have been, and which were not.
  Status WithProgress(const Status& why) const {
    if (pairs_.size() == 1) return why;
    const std::size_t unknown = std::max(may_be_written_, written_) - written_;
    std::string text = std::string(why.message()) + "; done for " + std::to_string(written_) +
                       " of " + std::to_string(pairs_.size()) + " keys";
    if (written_ > 0) text += ", up to " + DisplayKeyAt(written_ - 1);
    if (unknown > 0) {
      text += "; perhaps for the next " + std::to_string(unknown) + ", up to " +
              DisplayKeyAt(written_ + unknown - 1);
    }
    if (written_ + unknown < pairs_.size()) text += "; not for the others";
    return why.WithMessage(text);
  }
  std::string DisplayKeyAt(std::size_t pair) const {
    return DisplayKey(core_->key_codec().DecodeKey(pairs_[pair].first));
  }

  const std::shared_ptr<RawCore> core_;
  const std::string method_;
  const std::vector<Pair> pairs_;
  // The maximum number of pairs per request. It shrinks when a request is too large.
  std::size_t max_pairs_;
  const RawClient::StatusDone done_;
  std::size_t written_ = 0;  // The number of pairs that are known to be written.
  // An attempt without a response may have written the pairs before this index.
  std::size_t may_be_written_ = 0;
  // The number of pairs in the last attempt of the current request, and in its largest attempt.
  std::size_t sent_ = 0;
  std::size_t max_sent_ = 0;
  const std::shared_ptr<std::atomic<bool>> has_unanswered_attempt_ =
      std::make_shared<std::atomic<bool>>(false);
};

// Reads a batch of keys, one request at a time, with an adaptive page size.
class BatchRead : public std::enable_shared_from_this<BatchRead> {
 public:
  BatchRead(std::shared_ptr<RawCore> core, std::vector<std::string> keys,
            RawClient::Done<std::vector<Pair>> done)
      : core_(std::move(core)),
        keys_(std::move(keys)),
        page_(core_->options().page_bytes, /*keys_only=*/false),
        done_(std::move(done)) {}

  void Run() {
    if (read_ == keys_.size()) return done_(std::move(found_));
    core_->Run<kvrpcpb::RawBatchGetResponse>(
        {.method = "/tikvpb.Tikv/RawBatchGet",
         .key = core_->key_codec().EncodeRegionKey(keys_[read_])},
        kvrpcpb::RawBatchGetRequest(),
        [self = shared_from_this()](const Route& route, kvrpcpb::RawBatchGetRequest* request) {
          self->Fill(route, request);
        },
        [self = shared_from_this()](Result<kvrpcpb::RawBatchGetResponse> reply, const Route&) {
          if (reply.ok()) return self->OnResponse(std::move(reply).value());
          const bool is_too_large = reply.status().code() == Code::kResourceExhausted;
          if (is_too_large && self->page_.Shrink()) return self->Run();
          self->done_(reply.status());
        });
  }

 private:
  void Fill(const Route& route, kvrpcpb::RawBatchGetRequest* request) {
    request->clear_keys();
    sent_ = 0;
    for (std::size_t i = read_; i < keys_.size() && sent_ < page_.pairs(); ++i) {
      if (sent_ > 0 && !route.Contains(core_->key_codec().EncodeRegionKey(keys_[i]))) break;
      request->add_keys(keys_[i]);
      ++sent_;
    }
  }
  void OnResponse(kvrpcpb::RawBatchGetResponse response) {
    std::size_t bytes = 0;
    for (kvrpcpb::KvPair& pair : *response.mutable_pairs()) {
      if (pair.has_error()) return done_(StoreError(pair.error().abort()));
      bytes += pair.key().size() + pair.value().size();
      found_.emplace_back(core_->key_codec().DecodeKey(pair.key()),
                          std::move(*pair.mutable_value()));
    }
    page_.OnPage(sent_, bytes, core_->batch_size());
    read_ += sent_;
    Run();
  }

  const std::shared_ptr<RawCore> core_;
  const std::vector<std::string> keys_;
  PageSize page_;
  const RawClient::Done<std::vector<Pair>> done_;
  std::vector<Pair> found_;
  std::size_t read_ = 0;  // The number of keys that have been read.
  std::size_t sent_ = 0;  // The number of keys in the current request.
};

}  // namespace

void WriteBatch(const std::shared_ptr<RawCore>& core, std::vector<Pair> pairs,
                RawClient::StatusDone done) {
  using Write = BatchWrite<kvrpcpb::RawBatchPutRequest, kvrpcpb::RawBatchPutResponse>;
  std::make_shared<Write>(core, "/tikvpb.Tikv/RawBatchPut", std::move(pairs), std::move(done))
      ->Run();
}

void DeleteBatch(const std::shared_ptr<RawCore>& core, const std::vector<std::string>& keys,
                 RawClient::StatusDone done) {
  using Delete = BatchWrite<kvrpcpb::RawBatchDeleteRequest, kvrpcpb::RawBatchDeleteResponse>;
  std::vector<Pair> pairs;
  pairs.reserve(keys.size());
  for (const std::string& key : keys) pairs.emplace_back(key, "");
  std::make_shared<Delete>(core, "/tikvpb.Tikv/RawBatchDelete", std::move(pairs), std::move(done))
      ->Run();
}

void ReadBatch(const std::shared_ptr<RawCore>& core, std::vector<std::string> keys,
               RawClient::Done<std::vector<Pair>> done) {
  std::make_shared<BatchRead>(core, std::move(keys), std::move(done))->Run();
}

}  // namespace rutile::client
