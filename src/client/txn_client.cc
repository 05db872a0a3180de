#include "client/txn_client.h"

#include <algorithm>
#include <set>

#include "client/txn/held_locks.h"
#include "client/txn/txn_commit.h"
#include "client/txn/txn_core.h"
#include "client/txn/txn_reads.h"

namespace rutile::client {
namespace {

TxnError TxnFinishedError() {
  return {.code = TxnCode::kRefused,
          .message = "the transaction is already committed or rolled back"};
}

using Pairs = Transaction::Pairs;
using PairList = std::vector<Transaction::Pair>;

// Strips the keyspace prefix from all keys. Returns false if a key belongs to another keyspace.
bool DecodeKeys(const KeyCodec& key_codec, Pairs* pairs) {
  Pairs decoded;
  for (auto& [key, value] : *pairs) {
    if (!key_codec.IsInKeyspace(key)) return false;
    decoded.emplace_hint(decoded.end(), key_codec.DecodeKey(key), std::move(value));
  }
  *pairs = std::move(decoded);
  return true;
}
bool DecodeKeys(const KeyCodec& key_codec, PairList* pairs) {
  for (auto& [key, value] : *pairs) {
    if (!key_codec.IsInKeyspace(key)) return false;
    key = key_codec.DecodeKey(key);
  }
  return true;
}
bool DecodeKeys(const KeyCodec& /*key_codec*/, Timestamp* /*commit_ts*/) { return true; }

// Wraps `done` so that the keys in its result or error are decoded to user keys first.
template <class T>
TxnDone<T> WithDecodedKeys(const KeyCodec& key_codec, TxnDone<T> done) {
  if (key_codec.is_identity()) return done;
  return [key_codec, done = std::move(done)](TxnResult<T> result) {
    if (auto* error = std::get_if<TxnError>(&result)) {
      if (key_codec.IsInKeyspace(error->key)) error->key = key_codec.DecodeKey(error->key);
    } else if (!DecodeKeys(key_codec, &std::get<T>(result))) {
      return done(TxnError{.code = TxnCode::kInternal,
                           .message = "a store returned a key from another keyspace"});
    }
    done(std::move(result));
  };
}

std::vector<std::string> EncodeKeys(const KeyCodec& key_codec, std::vector<std::string> keys) {
  for (std::string& key : keys) key = key_codec.EncodeKey(key);
  return keys;
}

// The state of a scan that reads page after page until it reaches its limit or the end of its
// range.
struct ScanState {
  std::shared_ptr<TxnCore> core;
  Timestamp read_ts;
  std::string from;  // [from, to) is the remaining range.
  std::string to;
  bool is_reverse = false;
  std::size_t limit = 0;
  std::shared_ptr<PageSize> page;
  WriteBuffer own;  // The transaction's writes when the scan began.
  std::vector<Transaction::Pair> found = {};
  TxnDone<std::vector<Transaction::Pair>> done;
};

// Returns the pairs of a page merged with the transaction's own writes, in scan order.
std::vector<Transaction::Pair> MergeBufferedWrites(const ScanState& scan, Page page) {
  if (!scan.is_reverse) {
    return scan.own.Merge(std::move(page.pairs), scan.from, page.next.value_or(scan.to));
  }
  std::ranges::reverse(page.pairs);
  auto merged = scan.own.Merge(std::move(page.pairs), page.next.value_or(scan.from), scan.to);
  std::ranges::reverse(merged);
  return merged;
}

void ScanNextPage(const std::shared_ptr<ScanState>& scan) {
  // Buffered deletes may hide pairs that are read, so the scan may need more than `left` pairs, but
  // never fewer.
  const std::size_t left = scan->limit - scan->found.size();
  // The addition overflows if the caller passed SIZE_MAX to read everything.
  const std::size_t max_pairs = std::max(left, left + 1);
  const Range range = {.from = scan->from, .to = scan->to, .is_reverse = scan->is_reverse};
  ReadPage(scan->core, scan->read_ts, range, max_pairs, scan->page, [scan](TxnResult<Page> result) {
    if (auto* error = std::get_if<TxnError>(&result)) return scan->done(std::move(*error));
    Page& read = std::get<Page>(result);
    const std::optional<std::string> next = read.next;
    for (auto& pair : MergeBufferedWrites(*scan, std::move(read))) {
      if (scan->found.size() == scan->limit) break;
      scan->found.push_back(std::move(pair));
    }
    if (!next || scan->found.size() == scan->limit) return scan->done(std::move(scan->found));
    (scan->is_reverse ? scan->to : scan->from) = *next;
    ScanNextPage(scan);
  });
}

}  // namespace

TxnClient::TxnClient(const TxnClientOptions& options, Connect connect, const Clock& clock,
                     Random& random, Executor& executor)
    : core_(std::make_shared<TxnCore>(options, std::move(connect), clock, random, executor)) {}

TxnClient::~TxnClient() = default;

void TxnClient::Begin(const TransactionOptions& options,
                      TxnDone<std::shared_ptr<Transaction>> done) {
  const Instant began = core_->Now();
  core_->GetTimestamp(core_->NewDeadline(), [core = core_, options, began, done = std::move(done)](
                                                const Result<Timestamp>& start) {
    if (!start.ok()) return done(ErrorOf(start.status()));
    done(std::shared_ptr<Transaction>(new Transaction(core, options, start.value(), began)));
  });
}

void TxnClient::Close(std::function<void()> done) {
  core_->SetOnDestroyed(std::move(done));
  core_ = nullptr;
}

Transaction::Transaction(std::shared_ptr<TxnCore> core, const TransactionOptions& options,
                         Timestamp start, Instant began)
    : core_(std::move(core)),
      options_(options),
      start_(start),
      began_(began),
      held_(options.is_pessimistic ? std::make_shared<HeldLocks>(core_, start, began) : nullptr) {}

Transaction::~Transaction() { Rollback(); }

Timestamp Transaction::for_update() const { return held_->for_update_ts(); }

void Transaction::Get(const std::string& key, TxnDone<std::optional<std::string>> done) {
  BatchGet({key}, [key, done = std::move(done)](TxnResult<Pairs> result) {
    if (auto* error = std::get_if<TxnError>(&result)) return done(std::move(*error));
    auto& pairs = std::get<Pairs>(result);
    const auto found = pairs.find(key);
    if (found == pairs.end()) return done(std::optional<std::string>());
    done(std::optional(std::move(found->second)));
  });
}

void Transaction::BatchGet(std::vector<std::string> keys, TxnDone<Pairs> done) {
  if (is_finished_) {
    return core_->executor().Post([done = std::move(done)] { done(TxnFinishedError()); });
  }
  done = WithDecodedKeys(core_->key_codec(), std::move(done));
  Pairs own;
  std::set<std::string> stored;
  for (std::string& key : EncodeKeys(core_->key_codec(), std::move(keys))) {
    WriteBuffer::Own value = writes_.Find(key);
    if (!value) {
      stored.insert(std::move(key));
    } else if (*value) {
      own[std::move(key)] = **std::move(value);
    }
  }
  if (stored.empty()) {
    return core_->executor().Post([own = std::move(own), done = std::move(done)] { done(own); });
  }
  ReadKeys(core_, start_, {stored.begin(), stored.end()},
           [own = std::move(own), done = std::move(done)](TxnResult<Pairs> result) {
             if (auto* found = std::get_if<Pairs>(&result)) found->insert(own.begin(), own.end());
             done(std::move(result));
           });
}

void Transaction::Scan(const std::string& start, const std::string& end, std::size_t limit,
                       TxnDone<std::vector<Pair>> done) {
  StartScan(start, end, limit, /*is_reverse=*/false, std::move(done));
}

void Transaction::ReverseScan(const std::string& start, const std::string& end, std::size_t limit,
                              TxnDone<std::vector<Pair>> done) {
  StartScan(start, end, limit, /*is_reverse=*/true, std::move(done));
}

void Transaction::StartScan(const std::string& start, const std::string& end, std::size_t limit,
                            bool is_reverse, TxnDone<std::vector<Pair>> done) {
  if (is_finished_) {
    return core_->executor().Post([done = std::move(done)] { done(TxnFinishedError()); });
  }
  if (limit == 0 || (!end.empty() && end <= start)) {
    return core_->executor().Post([done = std::move(done)] { done(std::vector<Pair>()); });
  }
  auto scan = std::make_shared<ScanState>();
  scan->core = core_;
  scan->read_ts = start_;
  scan->from = core_->key_codec().EncodeKey(start);
  scan->to = is_reverse ? core_->key_codec().EncodeReverseStartKey(end)
                        : core_->key_codec().EncodeEndKey(end);
  scan->is_reverse = is_reverse;
  scan->limit = limit;
  scan->page = std::make_shared<PageSize>(core_->txn_options().batch_bytes, /*keys_only=*/false);
  scan->own = writes_;
  scan->done = WithDecodedKeys(core_->key_codec(), std::move(done));
  ScanNextPage(scan);
}

void Transaction::Put(const std::string& key, std::string value) {
  writes_.Put(core_->key_codec().EncodeKey(key), std::move(value));
}

void Transaction::Insert(const std::string& key, std::string value) {
  writes_.Insert(core_->key_codec().EncodeKey(key), std::move(value));
}

void Transaction::Delete(const std::string& key) {
  writes_.Delete(core_->key_codec().EncodeKey(key));
}

void Transaction::LockKeys(const std::vector<std::string>& keys) {
  for (const std::string& key : EncodeKeys(core_->key_codec(), keys)) writes_.Lock(key);
}

void Transaction::Lock(const std::vector<std::string>& keys, const LockOptions& options,
                       TxnDone<Pairs> done) {
  std::optional<TxnError> refused;
  if (is_finished_) refused = TxnFinishedError();
  if (!is_pessimistic()) {
    refused = {.code = TxnCode::kRefused,
               .message = "only a pessimistic transaction can lock keys"};
  }
  const std::vector<std::string> sent = EncodeKeys(core_->key_codec(), keys);
  core_->executor().Post([held = held_, keys = std::set<std::string>(sent.begin(), sent.end()),
                          options, refused,
                          done = WithDecodedKeys(core_->key_codec(), std::move(done))] {
    if (refused) return done(*refused);
    held->Lock(keys, options, done);
  });
}

void Transaction::Commit(TxnDone<Timestamp> done) {
  if (is_finished_) {
    return core_->executor().Post([done = std::move(done)] { done(TxnFinishedError()); });
  }
  is_finished_ = true;
  core_->executor().Post([core = core_, held = held_,
                          done = WithDecodedKeys(core_->key_codec(), std::move(done)),
                          args = CommitArgs{.start_ts = start_,
                                            .began = began_,
                                            .options = options_,
                                            .writes = writes_.writes(),
                                            .held = held_}]() mutable {
    if (held != nullptr) {
      auto writes = PrepareWrites(std::move(args.writes), *held);
      if (auto* error = std::get_if<TxnError>(&writes)) {
        held->RollBack();
        return done(std::move(*error));
      }
      args.writes = std::get<0>(std::move(writes));
    }
    if (args.writes.empty()) return done(args.start_ts);
    CommitTransaction(core, std::move(args), std::move(done));
  });
  writes_.Clear();
}

void Transaction::Rollback() {
  if (std::exchange(is_finished_, true)) return;
  writes_.Clear();
  if (held_ != nullptr) core_->executor().Post([held = held_] { held->RollBack(); });
}

}  // namespace rutile::client
