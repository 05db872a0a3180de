#include "server/ports/txn_status_source.h"

#include <memory>
#include <optional>
#include <utility>

#include "base/random.h"
#include "client/txn/status_lookup.h"

namespace rutile::server {
namespace {

using TxnStatusDone = UniqueFunction<void(Result<kv::KnownTxnStatus>)>;

// This is long enough for an election, and shorter than the timeouts of clients.
constexpr Duration kTxnStatusTimeout = Seconds(5);

void AnswerTxnStatusQuery(const std::shared_ptr<client::TxnCore>& core, kv::TxnStatusQuery query,
                          TxnStatusDone done) {
  using Level = kv::TxnStatusQuery::Level;
  client::LookUpTxnStatus(core,
                          {.start_ts = client::Timestamp(query.start_ts.value()),
                           .primary = std::move(query.primary),
                           .checks_secondaries = query.level >= Level::kDecide,
                           .aborts = query.level == Level::kAbort},
                          core->Now() + kTxnStatusTimeout,
                          [reply = std::make_shared<TxnStatusDone>(std::move(done))](
                              const Result<std::optional<client::Timestamp>>& found) {
                            if (!found.ok()) return (*reply)(found.status());
                            kv::KnownTxnStatus status;
                            if (found.value()) status = mvcc::Timestamp(found.value()->value());
                            (*reply)(status);
                          });
}

}  // namespace

kv::TxnStatusSource NewTxnStatusSource(const client::TxnClientOptions& options,
                                       const client::Connect& connect, const Clock& clock,
                                       std::uint64_t seed, Executor& executor) {
  const auto random = std::make_shared<SeededRandom>(seed);
  const auto core = std::make_shared<client::TxnCore>(options, connect, clock, *random, executor);
  return [random, core](kv::TxnStatusQuery query, TxnStatusDone done) {
    core->executor().Post([core, query = std::move(query), done = std::move(done)]() mutable {
      AnswerTxnStatusQuery(core, std::move(query), std::move(done));
    });
  };
}

}  // namespace rutile::server
