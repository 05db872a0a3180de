#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/status.h"
#include "env/posix/posix_files.h"
#include "wal/wal.h"

namespace rutile::bench {

// The log bytes to retain across all regions. Older entries are compacted.
constexpr std::uint64_t kKeptBytes = std::uint64_t{16} << 20;

// Throws std::runtime_error. A benchmark stops at its first failure, and main() prints the message.
[[noreturn]] void Fail(const std::string& what);
// Calls Fail() if `status` is not OK.
void Check(const Status& status);

// Returns the id of entry `index` in a log whose entries all have term 1.
LogId IdAt(std::uint64_t index);

// A log implementation under test. A batch has one entry per region. Not thread-safe.
class Target {
 public:
  virtual ~Target() = default;
  // Writes one batch and syncs it.
  virtual void Append() = 0;
  // Does the background work that follows an acknowledged batch. It does not count toward latency.
  virtual void RunMaintenance() {}
  // Checks that the last batch can be read back.
  virtual void Verify() {}
};

// The baseline: writes each batch into a preallocated, zero-filled file and syncs it.
class BareFile final : public Target {
 public:
  BareFile(const std::string& path, const std::vector<Bytes>& payloads);
  BareFile(const BareFile&) = delete;
  BareFile& operator=(const BareFile&) = delete;
  ~BareFile() override;
  void Append() override;

 private:
  void Put(const std::string& data, std::uint64_t offset);

  std::string data_;
  int file_ = -1;
  std::uint64_t offset_ = 0;
};

// Rutile's WAL in its steady state, where all segments are recycled. Region i + 1 writes
// payloads[i].
class RutileWal final : public Target {
 public:
  RutileWal(const std::string& directory, std::vector<Bytes> payloads, const wal::Options& options);
  void Append() override;
  void RunMaintenance() override;
  void Verify() override;
  wal::Stats stats() const { return wal_->stats(); }
  wal::Wal& wal() { return *wal_; }

 private:
  void WarmUpSegments();

  posix::PosixFileSystem files_;
  const std::vector<Bytes> payloads_;
  std::uint64_t batch_bytes_ = 0;
  std::unique_ptr<wal::Wal> wal_;
  std::uint64_t last_ = 0, compacted_ = 0;
};

}  // namespace rutile::bench
