#include "kv/lock/deadlock_report.h"

#include "codec/fields.h"

namespace rutile::txn {
void Fields(auto& io, codec::Is<WaitFor> auto& wait) {
  io(wait.waiter, wait.holder, wait.key, codec::Fixed(wait.key_hash), wait.tag);
}
void Fields(auto& io, codec::Is<Deadlock> auto& deadlock) {
  io(deadlock.key, deadlock.holder, deadlock.closing, deadlock.chain);
}
}  // namespace rutile::txn

namespace rutile::kv {
namespace {

enum class ReportKind : std::uint8_t { kReport = 1, kVerdict = 2 };

// The approximate size limit of one report. A single wait may exceed it.
constexpr std::size_t kMaxReportBytes = std::size_t{128} << 10;

Status MalformedDeadlockMessage() {
  return Status(Code::kCorruption, "malformed deadlock detection message");
}

}  // namespace

void Fields(auto& io, codec::Is<DeadlockReport> auto& report) {
  io(report.number, codec::Fixed(report.is_full), report.waits, report.ended);
}
void Fields(auto& io, codec::Is<DeadlockVerdict> auto& verdict) {
  io(verdict.id, verdict.deadlock);
}

std::string Encode(const DeadlockReport& report) {
  return codec::EncodeTagged(ReportKind::kReport, report);
}

std::string Encode(const DeadlockVerdict& verdict) {
  return codec::EncodeTagged(ReportKind::kVerdict, verdict);
}

Result<DeadlockMessage> DecodeDeadlockMessage(std::string_view bytes) {
  codec::FieldReader reader(bytes);
  DeadlockMessage message;
  switch (static_cast<ReportKind>(reader.Fixed8())) {
    case ReportKind::kReport: message = reader.Read<DeadlockReport>(); break;
    case ReportKind::kVerdict: message = reader.Read<DeadlockVerdict>(); break;
    default: return MalformedDeadlockMessage();
  }
  if (!reader.Done()) return MalformedDeadlockMessage();
  return message;
}

std::optional<txn::Deadlock> WaitReporter::RecordWait(WaitId id,
                                                      const std::vector<txn::WaitFor>& waits) {
  const auto known = waits_.find(id);
  if (known != waits_.end() && known->second == waits) return std::nullopt;
  if (auto deadlock = detector_.Add({.store = self_, .number = id.value()}, waits)) {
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
