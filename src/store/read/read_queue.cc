#include "store/read/read_queue.h"

#include <cstddef>
#include <utility>

#include "store/read/read_admission.h"

namespace rutile::store {

ReadQueue::IndexRequest ReadQueue::Add(std::vector<ReadRequest> reads, bool is_leader) {
  std::vector<std::string> requests;
  for (const ReadRequest& read : reads) {
    if (!read.admission_request.empty()) requests.push_back(read.admission_request);
  }
  if (!is_leader && requests.size() == reads.size()) requests.emplace_back(kAllReadersCheckLocks);
  IndexRequest request{.id = raft::ReadId(next_id_++)};
  if (!requests.empty()) request.context = EncodeStringList(requests);
  if (!pending_) pending_ = std::make_unique<Pending>();
  pending_->unconfirmed.emplace(request.id, std::move(reads));
  return request;
}

bool ReadQueue::OnReadIndex(const raft::ReadReady& ready, Term term, const NotLeader& not_leader) {
  if (!pending_) return false;
  auto batch = pending_->unconfirmed.extract(ready.id);
  if (batch.empty()) return false;
  std::vector<ReadRequest>& reads = batch.mapped();
  if (ready.index.IsZero()) {
    ReleaseIfEmpty();
    for (ReadRequest& read : reads) read.Reject(not_leader);
    return false;
  }
  std::vector<std::string> responses;
  if (ready.context) responses = DecodeStringList(*ready.context);
  std::size_t next = 0;
  std::vector<ReadRequest> admitted;
  admitted.reserve(reads.size());
  for (ReadRequest& read : reads) {
    read.admission_response.clear();
    if (!read.admission_request.empty()) {
      if (next < responses.size()) read.admission_response = std::move(responses[next++]);
      // No leader has admitted this read. A retry may reach one.
      if (read.admission_response.empty()) {
        read.Reject(not_leader);
        continue;
      }
    }
    admitted.push_back(std::move(read));
  }
  pending_->confirmed.emplace(ready.index, Confirmed{Generation(term), std::move(admitted)});
  return true;
}

std::optional<ReadQueue::Confirmed> ReadQueue::PopReady(Index applied) {
  if (!has_confirmed() || pending_->confirmed.begin()->first > applied) return std::nullopt;
  Confirmed ready = std::move(pending_->confirmed.extract(pending_->confirmed.begin()).mapped());
  ReleaseIfEmpty();
  return ready;
}

void ReadQueue::FailAll(const RegionError& error) {
  const std::unique_ptr<Pending> failed = std::move(pending_);
  if (!failed) return;
  for (auto& [id, reads] : failed->unconfirmed) {
    for (ReadRequest& read : reads) read.Reject(error);
  }
  for (auto& [index, confirmed] : failed->confirmed) {
    for (ReadRequest& read : confirmed.reads) read.Reject(error);
  }
}

void ReadQueue::ReleaseIfEmpty() {
  if (pending_->unconfirmed.empty() && pending_->confirmed.empty()) pending_.reset();
}

void ReadQueue::ObserveOutgoing(const raft::Messages& messages, Term term) {
  for (const raft::Message& message : messages) {
    if (message.type != raft::MessageType::kReadIndexReply || message.read_index.IsZero()) continue;
    const std::vector<std::string> responses =
        message.context ? DecodeStringList(*message.context) : std::vector<std::string>();
    // Transactional readers do not count: they see a key as locked until the leader has applied it.
    if (responses.empty() || responses.back() != kAllReadersCheckLocks) follower_read_term_ = term;
  }
}

}  // namespace rutile::store
