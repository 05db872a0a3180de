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
  unconfirmed_.emplace(request.id, std::move(reads));
  return request;
}

bool ReadQueue::OnReadIndex(const raft::ReadReady& ready, Term term, const NotLeader& not_leader) {
  const auto found = unconfirmed_.find(ready.id);
  if (found == unconfirmed_.end()) return false;
  std::vector<ReadRequest> reads = std::move(found->second);
  unconfirmed_.erase(found);
  if (ready.index.IsZero()) {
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
  confirmed_.emplace(ready.index, Confirmed{Generation(term), std::move(admitted)});
  return true;
}

std::optional<ReadQueue::Confirmed> ReadQueue::PopReady(Index applied) {
  if (confirmed_.empty() || confirmed_.begin()->first > applied) return std::nullopt;
  return std::move(confirmed_.extract(confirmed_.begin()).mapped());
}

void ReadQueue::FailAll(const RegionError& error) {
  for (auto& [id, reads] : std::exchange(unconfirmed_, {})) {
    for (ReadRequest& read : reads) read.Reject(error);
  }
  for (auto& [index, confirmed] : std::exchange(confirmed_, {})) {
    for (ReadRequest& read : confirmed.reads) read.Reject(error);
  }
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
