#include "kv/txn/txn_read_admission.h"

#include <cstdint>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/integers.h"
#include "mvcc/records.h"

namespace rutile::kv {

namespace {

using Locks = txn::ConcurrencyManager::Locks;

}  // namespace

std::string Encode(const ReadQuestion& question) {
  std::string out;
  codec::PutVarint(&out, question.at.value());
  codec::PutBytes(&out, question.lower);
  codec::PutBytes(&out, question.upper);
  return out;
}

Result<ReadQuestion> DecodeReadQuestion(std::string_view bytes) {
  codec::Reader reader(bytes);
  ReadQuestion question;
  question.at = mvcc::Timestamp(reader.Varint());
  question.lower = reader.Bytes();
  question.upper = reader.Bytes();
  if (!reader.Done()) return Status(Code::kCorruption, "not a question of a reader");
  return question;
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
  if (!reader.Done()) return Status(Code::kCorruption, "not an answer to a reader's question");
  return locks;
}

Status AddLocksOfLeader(const store::ReadView& data, const mvcc::View& view, Locks& locks) {
  if (data.answer.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(const Locks at_leader, DecodeLocks(data.answer));
  RUTILE_SOMETIMES(!at_leader.empty(), "store: a follower's read meets a lock in leader's memory");
  for (const auto& [key, lock] : at_leader) {
    if (mvcc::Blocks(lock, view)) locks.insert_or_assign(key, lock);
  }
  return {};
}

std::string TxnReadAdmission::Admit(RegionId, std::string_view question) {
  const Result<ReadQuestion> asked = DecodeReadQuestion(question);
  if (!asked.ok()) return {};
  const auto& [at, lower, upper] = asked.value();
  if (at != mvcc::kMaxTimestamp && !limit_.AllowsFromFollower(at)) return {};
  return EncodeLocks(concurrency_.AdmitScan({.at = at}, lower, upper, SIZE_MAX));
}

}  // namespace rutile::kv
