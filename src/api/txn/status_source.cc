#include "api/txn/status_source.h"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/random.h"
#include "client/txn/status_lookup.h"
#include "codec/api_version.h"
#include "kv/txn/lockable_key.h"

namespace rutile::rpc {
namespace {

using TxnStatusDone = UniqueFunction<void(Result<kv::KnownTxnStatus>)>;

// This is long enough for an election, and shorter than the timeouts of clients.
constexpr Duration kTxnStatusTimeout = Seconds(5);

// Answers queries through a client. A large transaction is rolled back in thousands of commands, so
// it remembers the latest rollbacks, which are final.
//
// Only Query() is thread-safe. The rest runs on the client's executor.
class TxnStatusClient : public std::enable_shared_from_this<TxnStatusClient> {
 public:
  TxnStatusClient(const client::TxnClientOptions& options, const client::Connect& connect,
                  const Clock& clock, std::uint64_t seed, Executor& executor)
      : is_valid_key_([api = options.api](std::string_view key) {
          return kv::CheckLockableKey(key).ok() &&
                 (api == codec::ApiVersion::kV1 ||
                  codec::CheckKeyMode(codec::KeyMode::kTransactional, key).ok());
        }),
        random_(seed),
        core_(std::make_shared<client::TxnCore>(options, connect, clock, random_, executor)) {}

  void Query(kv::TxnStatusQuery query, TxnStatusDone done) {
    core_->executor().Post(
        [self = shared_from_this(), query = std::move(query), done = std::move(done)]() mutable {
          self->Answer(query, std::move(done));
        });
  }

 private:
  using Transaction = std::pair<mvcc::Timestamp, std::string>;  // Its start_ts and its primary.
  static constexpr std::size_t kMaxRemembered = 64;

  void Answer(const kv::TxnStatusQuery& query, TxnStatusDone done) {
    using Level = kv::TxnStatusQuery::Level;
    Transaction transaction(query.start_ts, query.primary);
    if (std::ranges::find(rolled_back_, transaction) != rolled_back_.end()) {
      return done(kv::KnownTxnStatus(mvcc::Timestamp()));
    }
    client::LookUpTxnStatus(core_,
                            {.start_ts = client::Timestamp(query.start_ts.value()),
                             .primary = query.primary,
                             .checks_secondaries = query.level >= Level::kDecide,
                             .aborts = query.level == Level::kAbort,
                             .is_valid_key = is_valid_key_},
                            core_->Now() + kTxnStatusTimeout,
                            [weak = weak_from_this(), transaction = std::move(transaction),
                             reply = std::make_shared<TxnStatusDone>(std::move(done))](
                                const Result<std::optional<client::Timestamp>>& found) {
                              if (!found.ok()) return (*reply)(found.status());
                              kv::KnownTxnStatus status;
                              if (found.value()) status = mvcc::Timestamp(found.value()->value());
                              const auto self = weak.lock();
                              if (self && status == mvcc::Timestamp()) self->Remember(transaction);
                              (*reply)(status);
                            });
  }

  void Remember(const Transaction& transaction) {
    if (rolled_back_.size() == kMaxRemembered) rolled_back_.pop_front();
    rolled_back_.push_back(transaction);
  }

  const std::function<bool(std::string_view)> is_valid_key_;
  SeededRandom random_;
  const std::shared_ptr<client::TxnCore> core_;
  std::deque<Transaction> rolled_back_;  // The oldest is first.
};

}  // namespace

kv::TxnStatusSource NewTxnStatusSource(const client::TxnClientOptions& options,
                                       const client::Connect& connect, const Clock& clock,
                                       std::uint64_t seed, Executor& executor) {
  return std::bind_front(&TxnStatusClient::Query, std::make_shared<TxnStatusClient>(
                                                      options, connect, clock, seed, executor));
}

}  // namespace rutile::rpc
