#include "kv/lock/deadlock_report.h"

#include "codec/integers.h"

namespace rutile::kv {
namespace {

enum class ReportKind : std::uint8_t { kReport = 1, kVerdict = 2 };

// The approximate size limit of one report. A single wait may exceed it.
constexpr std::size_t kMaxReportBytes = std::size_t{128} << 10;

Status MalformedDeadlockMessage() {
  return Status(Code::kCorruption, "malformed deadlock detection message");
}

void PutWait(std::string* out, const txn::WaitFor& wait) {
  codec::PutVarint(out, wait.waiter.value());
  codec::PutVarint(out, wait.holder.value());
  codec::PutBytes(out, wait.key);
  codec::PutFixed64(out, wait.key_hash);
  codec::PutBytes(out, wait.tag);
}

txn::WaitFor ReadWait(codec::Reader& reader) {
  txn::WaitFor wait;
  wait.waiter = txn::Timestamp(reader.Varint());
  wait.holder = txn::Timestamp(reader.Varint());
  wait.key = reader.Bytes();
  wait.key_hash = reader.Fixed64();
  wait.tag = reader.Bytes();
  return wait;
}

DeadlockReport ReadReport(codec::Reader& reader) {
  DeadlockReport report;
  report.number = reader.Varint();
  report.is_full = reader.Fixed8() != 0;
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    const WaitId id(reader.Varint());
    report.waits.emplace_back(id, ReadWait(reader));
  }
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    report.ended.emplace_back(reader.Varint());
  }
  return report;
}

DeadlockVerdict ReadVerdict(codec::Reader& reader) {
  DeadlockVerdict verdict{.id = WaitId(reader.Varint())};
  verdict.deadlock.key = reader.Bytes();
  verdict.deadlock.holder = txn::Timestamp(reader.Varint());
  verdict.deadlock.closing = ReadWait(reader);
  for (std::uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    verdict.deadlock.chain.push_back(ReadWait(reader));
  }
  return verdict;
}

}  // namespace

std::string Encode(const DeadlockReport& report) {
  std::string out(1, static_cast<char>(ReportKind::kReport));
  codec::PutVarint(&out, report.number);
  out.push_back(report.is_full ? '\1' : '\0');
  codec::PutVarint(&out, report.waits.size());
  for (const auto& [id, wait] : report.waits) {
    codec::PutVarint(&out, id.value());
    PutWait(&out, wait);
  }
  codec::PutVarint(&out, report.ended.size());
  for (const WaitId id : report.ended) codec::PutVarint(&out, id.value());
  return out;
}

std::string Encode(const DeadlockVerdict& verdict) {
  std::string out(1, static_cast<char>(ReportKind::kVerdict));
  codec::PutVarint(&out, verdict.id.value());
  codec::PutBytes(&out, verdict.deadlock.key);
  codec::PutVarint(&out, verdict.deadlock.holder.value());
  PutWait(&out, verdict.deadlock.closing);
  codec::PutVarint(&out, verdict.deadlock.chain.size());
  for (const txn::WaitFor& wait : verdict.deadlock.chain) PutWait(&out, wait);
  return out;
}

Result<DeadlockMessage> DecodeDeadlockMessage(std::string_view bytes) {
  codec::Reader reader(bytes);
  DeadlockMessage message;
  switch (static_cast<ReportKind>(reader.Fixed8())) {
    case ReportKind::kReport: message = ReadReport(reader); break;
    case ReportKind::kVerdict: message = ReadVerdict(reader); break;
    default: return MalformedDeadlockMessage();
  }
  if (!reader.Done()) return MalformedDeadlockMessage();
  return message;
}

std::optional<txn::Deadlock> WaitReporter::RecordWait(WaitId id,
                                                      const std::vector<txn::WaitFor>& waits,
                                                      Instant now) {
  const auto known = waits_.find(id);
  if (known != waits_.end() && known->second == waits) return std::nullopt;
  if (auto deadlock = detector_.Add({.store = self_, .number = id.value()}, waits, now)) {
    RemoveWait(id);
    return deadlock;
  }
  waits_[id] = waits;
  changed_.insert(id);
  return std::nullopt;
}

void WaitReporter::RemoveWait(WaitId id) {
  if (waits_.erase(id) == 0) return;
  detector_.Remove({.store = self_, .number = id.value()});
  changed_.insert(id);
}

std::vector<DeadlockReport> WaitReporter::TakeReports(StoreId leader, Term term, bool full) {
  std::vector<DeadlockReport> reports;
  const std::pair<StoreId, Term> to(leader, term);
  if (to != last_recipient_) full = true;
  last_recipient_ = to;
  if (full) {
    changed_.clear();
    for (const auto& [id, waits] : waits_) changed_.insert(id);
  }
  if (!full && changed_.empty()) return reports;
  reports.push_back({.number = ++number_, .is_full = full});
  std::size_t bytes = 0;
  for (const WaitId id : changed_) {
    if (bytes > kMaxReportBytes) {
      reports.push_back({.number = ++number_});
      bytes = 0;
    }
    const auto waits = waits_.find(id);
    if (waits == waits_.end()) {
      reports.back().ended.push_back(id);
      bytes += 16;
      continue;
    }
    for (const txn::WaitFor& wait : waits->second) {
      reports.back().waits.emplace_back(id, wait);
      bytes += wait.key.size() + wait.tag.size() + 48;
    }
  }
  changed_.clear();
  return reports;
}

}  // namespace rutile::kv
