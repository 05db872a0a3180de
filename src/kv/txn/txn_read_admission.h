#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "kv/timestamp/max_ts_limit.h"
#include "mvcc/types.h"
#include "store/read/read_admission.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// That keys are read at a timestamp by somebody whom the leader would not know of, when it chooses
// the commit timestamp of a transaction.
struct ReadQuestion {
  mvcc::Timestamp at = {};
  std::string lower = {};
  std::string upper = {};  // Exclusive; empty: the end of all keys.
};
std::string Encode(const ReadQuestion& question);
Result<ReadQuestion> DecodeReadQuestion(std::string_view bytes);

// The answer: what is locked in the leader's memory in that range, for a reader at that timestamp.
std::string EncodeLocks(const txn::ConcurrencyManager::Locks& locks);
Result<txn::ConcurrencyManager::Locks> DecodeLocks(std::string_view bytes);

// Adds the locks of the leader's answer that block the reader. On a leader there is no answer.
Status AddLocksOfLeader(const store::ReadView& data, const mvcc::View& view,
                        txn::ConcurrencyManager::Locks& locks);

// Answers questions of readers as if they read here: see ConcurrencyManager. A question with a
// timestamp beyond the limit gets no answer, which fails the read. Both arguments outlive this.
class TxnReadAdmission final : public store::ReadAdmission {
 public:
  TxnReadAdmission(txn::ConcurrencyManager& concurrency, MaxTsLimit& limit)
      : concurrency_(concurrency), limit_(limit) {}
  std::string Admit(RegionId region, std::string_view question) override;

 private:
  txn::ConcurrencyManager& concurrency_;
  MaxTsLimit& limit_;
};

}  // namespace rutile::kv
