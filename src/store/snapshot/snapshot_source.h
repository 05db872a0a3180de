#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/apply/state_machine.h"

namespace rutile::store {

// Turns ranges of an engine snapshot into the data of a snapshot's chunks.
//
// Large snapshots are sent as finished SSTs. A new node receives from many senders at once, so it
// should do nothing but store them, and only the sender can reuse the blocks that it has already
// compressed.
//
// Not thread-safe.
class SnapshotSource {
 public:
  // `may_send_ssts` is false if the receiver may be of a version that accepts only records.
  // `engine` must outlive the source.
  SnapshotSource(engine::KvEngine& engine, std::unique_ptr<const engine::Snapshot> snapshot,
                 std::vector<DataRange> ranges, bool may_send_ssts);

  // Returns about `bytes` bytes of whole records, or fewer if the data compress very well.
  // Blocking.
  Result<std::string> ReadChunk(std::size_t bytes);
  bool is_complete() const { return range_ == ranges_.size(); }

 private:
  // Takes the next step in the current range, and adds at most `room` bytes of an SST to `chunk`.
  Status Advance(std::size_t room, std::string* chunk);
  Status Encode(engine::ColumnFamily family);
  Status FinishSst();

  engine::KvEngine& engine_;
  const std::unique_ptr<const engine::Snapshot> snapshot_;
  const std::vector<DataRange> ranges_;
  const bool sends_ssts_;
  std::size_t range_ = 0;  // The index in `ranges_` of `iterator_`.
  std::unique_ptr<engine::Iterator> iterator_;
  std::uint64_t encoded_bytes_ = 0;  // The size of all keys and values that have gone into SSTs.

  std::unique_ptr<engine::SstEncoder> encoder_;
  std::uint64_t sst_end_ = 0;      // The current SST ends when `encoded_bytes_` reaches this.
  std::uint64_t sst_records_ = 0;  // It becomes zero when the end of the SST has been sent.
  std::string output_;             // The encoder's latest output, of which `sent_` bytes are sent.
  std::size_t sent_ = 0;
};

}  // namespace rutile::store
