#pragma once

#include <rutile/raft/raft.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

namespace counter {

namespace raft = rutile::raft;

// The state machine: the result of applying all entries up to `applied`.
struct Counter {
  std::int64_t value = 0;
  std::uint64_t request = 0;  // The newest applied request, used to detect duplicates.
  rutile::LogId applied = {};
};

// The state that survives a crash. A real host keeps it in files, and must sync every write before
// it reports the write to the core.
struct Disk {
  raft::HardState hard_state = {};
  rutile::LogSlice log = {};               // log.prev is the last compacted entry.
  raft::Configuration configuration = {};  // The configuration in effect at log.prev.
  Counter counter = {};
};

// A snapshot in transit. The core sees only the metadata in `message`; the host transfers the data.
struct Snapshot {
  raft::Message message = {};
  Counter counter = {};
};
using Packet = std::variant<raft::Message, Snapshot>;

// One running member of the group. It drives a raft::Raft and processes the Effects that each call
// returns. Everything happens on the calling thread.
class Node {
 public:
  using Send = std::function<void(rutile::PeerId to, Packet packet)>;

  // Recovers from `disk`, which must outlive the node. `first_start` means that the node has never
  // run before.
  Node(rutile::PeerId id, Disk& disk, bool first_start, rutile::Instant now, Send send);

  void Tick(rutile::Instant now);
  void Receive(rutile::Instant now, Packet packet);

  // Proposes to add `number`. Attempts with the same `request` take effect only once, and each new
  // request must have a higher number. Returns false if the caller must try another node.
  //
  // `done` is called when the entry is applied. If leadership is lost first, it may never be
  // called, whether or not the number was added, and the caller must retry.
  bool Add(rutile::Instant now, std::uint64_t request, std::int64_t number,
           std::function<void()> done);
  // Performs a linearizable read, on the leader or on a follower. `done` receives a value that was
  // current at some point after this call. It receives null if the leader is unknown or has
  // changed, and the caller must then retry.
  void Read(rutile::Instant now, std::function<void(const std::int64_t*)> done);
  // Compacts the log up to the applied index. Followers that needed those entries get a snapshot.
  void Compact();

  bool is_leader() const { return raft_->is_leader(); }
  const Counter& counter() const { return disk_.counter; }

 private:
  void ProcessEffects(raft::Effects first);
  void Write(const raft::LogWrite& write);
  void Apply(const rutile::LogSlice& committed);
  void ServeReads();
  void SendSnapshot(const raft::SnapshotWanted& wanted);

  const rutile::PeerId id_;
  Disk& disk_;
  const Send send_;
  rutile::Instant now_;
  rutile::SeededRandom random_;
  std::unique_ptr<raft::Raft> raft_;
  std::map<rutile::LogId, Counter> received_;  // Snapshots that are not installed yet.
  std::map<rutile::LogId, std::function<void()>> pending_adds_;
  std::map<raft::ReadId, std::function<void(const std::int64_t*)>> reads_awaiting_index_;
  // Keyed by the read index.
  std::multimap<rutile::Index, std::function<void(const std::int64_t*)>> reads_awaiting_apply_;
  std::uint64_t last_read_ = 0;
};

}  // namespace counter
