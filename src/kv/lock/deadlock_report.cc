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
  io(report.number, codec::Fixed(report.is_full), report.waits, report.ended,
     codec::Rest(report.holders));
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

std::vector<txn::WaitFor> EdgesToHolders(const txn::WaitFor& wait,
                                         const std::vector<txn::Timestamp>& holders) {
  std::vector<txn::WaitFor> edges;
  for (const txn::Timestamp holder : holders) {
    if (holder != wait.waiter) edges.emplace_back(wait).holder = holder;
  }
  return edges;
}

std::optional<txn::Deadlock> WaitReporter::RecordWait(WaitId id, const txn::WaitFor& wait,
                                                      const std::vector<txn::Timestamp>& holders) {
  keys_[wait.key].waits.insert(id);
  // Only the key's first wait changes the holders, so there are no victims.
  SetHolders(wait.key, holders);
  waits_.emplace(id, wait);
  changed_.insert(id);
  std::optional<txn::Deadlock> deadlock =
      detector_.Add({.store = self_, .number = id.value()}, wait);
  if (deadlock) RemoveWait(id);
  return deadlock;
}

std::vector<DeadlockVerdict> WaitReporter::SetHolders(const std::string& key,
                                                      const std::vector<txn::Timestamp>& holders) {
  std::vector<DeadlockVerdict> verdicts;
  const auto known = keys_.find(key);
  if (known == keys_.end() || known->second.holders == holders) return verdicts;
  known->second.holders = holders;
  changed_keys_.insert(key);
  for (auto& victim : detector_.SetHolders(self_, key, holders)) {
    verdicts.push_back({.id = WaitId(victim.id.number), .deadlock = std::move(victim.deadlock)});
    RemoveWait(verdicts.back().id);
  }
  return verdicts;
}

void WaitReporter::RemoveWait(WaitId id) {
  const auto wait = waits_.find(id);
  if (wait == waits_.end()) return;
  // Changes pile up while there is no leader to report to. A full report replaces them.
  if (changed_.size() > max_waits_) {
    changed_.clear();
    changed_keys_.clear();
    last_recipient_.reset();
  }
  const auto key = keys_.find(wait->second.key);
  waits_.erase(wait);
  detector_.Remove({.store = self_, .number = id.value()});
  changed_.insert(id);
  key->second.waits.erase(id);
  if (!key->second.waits.empty()) return;
  detector_.SetHolders(self_, key->first, {});
  changed_keys_.insert(key->first);
  keys_.erase(key);
}

void WaitReporter::ReportAgain(WaitId id) {
  if (waits_.contains(id)) changed_.insert(id);
}

std::vector<DeadlockReport> WaitReporter::TakeReports(StoreId leader, Term term, bool full,
                                                      WaitFormat format) {
  std::vector<DeadlockReport> reports;
  const std::tuple to(leader, term, format);
  if (last_recipient_ != to) full = true;
  last_recipient_ = to;
  if (full) {
    changed_.clear();
    changed_keys_.clear();
    for (const auto& [id, wait] : waits_) changed_.insert(id);
    for (const auto& [key, awaited] : keys_) changed_keys_.insert(key);
  }
  if (!full && !has_changes()) return reports;
  reports.push_back({.number = ++number_, .is_full = full});
  std::size_t bytes = 0;
  const auto report_for = [&](std::size_t more_bytes) -> DeadlockReport& {
    if (bytes > kMaxReportBytes) {
      reports.push_back({.number = ++number_});
      bytes = 0;
    }
    bytes += more_bytes;
    return reports.back();
  };
  // Ended waits come first and new waits last, so that no wait meets holders that it never had.
  std::set<WaitId> waiting;
  for (const WaitId id : changed_) {
    if (waits_.contains(id)) {
      waiting.insert(id);
    } else {
      report_for(16).ended.push_back(id);
    }
  }
  const AwaitedKey removed;
  for (const std::string& key : changed_keys_) {
    const auto found = keys_.find(key);
    const AwaitedKey& awaited = found == keys_.end() ? removed : found->second;
    if (format == WaitFormat::kPerKey) {
      report_for(key.size() + 16 * (1 + awaited.holders.size())).holders[key] = awaited.holders;
    } else {
      waiting.insert(awaited.waits.begin(), awaited.waits.end());
    }
  }
  for (const WaitId id : waiting) {
    const txn::WaitFor& wait = waits_.at(id);
    std::vector<txn::WaitFor> edges = format == WaitFormat::kPerKey
                                          ? std::vector<txn::WaitFor>{wait}
                                          : EdgesToHolders(wait, keys_.at(wait.key).holders);
    DeadlockReport& report = report_for(16);
    if (edges.empty()) report.ended.push_back(id);
    for (txn::WaitFor& edge : edges) {
      bytes += edge.key.size() + edge.tag.size() + 48;
      report.waits.emplace_back(id, std::move(edge));
    }
  }
  if (!full && reports.size() > 1) {
    // Between two parts, the leader would have both old and new edges, which can form a false
    // cycle. The first part of a full report removes all old ones.
    number_ -= reports.size();
    return TakeReports(leader, term, /*full=*/true, format);
  }
  changed_.clear();
  changed_keys_.clear();
  return reports;
}

}  // namespace rutile::kv
