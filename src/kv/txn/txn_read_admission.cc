#include "kv/txn/txn_read_admission.h"

#include <cstdint>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/fields.h"
#include "codec/integers.h"
#include "mvcc/records.h"

namespace rutile::kv {

namespace {

using Locks = txn::ConcurrencyManager::Locks;

}  // namespace

std::string Encode(const ReadIndexContext& context) {
  return codec::EncodeFields(context.at, context.lower, context.upper);
}

Result<ReadIndexContext> DecodeReadIndexContext(std::string_view bytes) {
  ReadIndexContext context;
  if (codec::DecodeFields(bytes, context.at, context.lower, context.upper)) return context;
  return Status(Code::kCorruption, "malformed read index context");
}

std::string EncodeLocks(const Locks& locks) {
  std::string out;
  codec::PutVarint(&out, locks.size());
  for (const auto& [key, lock] : locks) {
    codec::PutBytes(&out, key);
    codec::PutBytes(&out, mvcc::EncodeLock(lock));
  }
  return out;
}

Result<Locks> DecodeLocks(std::string_view bytes) {
  codec::Reader reader(bytes);
  Locks locks;
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    std::string key(reader.Bytes());
    RUTILE_ASSIGN_OR_RETURN(mvcc::Lock lock, mvcc::DecodeLock(reader.Bytes()));
    locks.emplace(std::move(key), std::move(lock));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "malformed locks in a read index response");
  return locks;
}

Status AddLocksOfLeader(const store::ReadView& data, const mvcc::View& view, Locks& locks) {
  if (data.admission_response.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(const Locks at_leader, DecodeLocks(data.admission_response));
  RUTILE_SOMETIMES(!at_leader.empty(),
                   "store: a follower read is blocked by an in-memory lock of the leader");
  for (const auto& [key, lock] : at_leader) {
    if (mvcc::Blocks(lock, view)) locks.insert_or_assign(key, lock);
  }
  return {};
}

std::string TxnReadAdmission::Admit(RegionId, std::string_view context) {
  const Result<ReadIndexContext> decoded = DecodeReadIndexContext(context);
  if (!decoded.ok()) return {};
  const auto& [at, lower, upper] = decoded.value();
  if (at != mvcc::kMaxTimestamp && !limit_.AllowsFromFollower(at)) return {};
  return EncodeLocks(concurrency_.AdmitScan({.at = at}, lower, upper, SIZE_MAX));
}

}  // namespace rutile::kv
