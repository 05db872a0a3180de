#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/random.h"
#include "base/status.h"
#include "crypto/keyring.h"
#include "engine/rocks/rocks_engine.h"
#include "env/sim/sim_files.h"
#include "env/sim/world.h"

namespace rutile::engine::testing {

// A simulated disk for the RocksDB engine. It adapts a sim::SimFileSystem, whose header lists the
// faults, to RocksDB's file system interface.
//
// One fault is milder here: the MANIFEST loses only a suffix of its unsynced bytes, as on ext4, XFS
// and btrfs. RocksDB takes a hole in it for corruption.
//
// Thread-safe. RocksDB's threads make the order of the calls differ between runs with one seed.
class RocksDisk {
 public:
  // The kinds of syncs. A disk can ignore one, to show that a test notices a missing sync.
  enum class Sync : std::uint8_t { kOther, kSst, kBlob, kManifest, kDirectory };
  enum class Fault : std::uint8_t { kPowerFailure, kFailedWrite, kFailedSync, kFull, kFailedRead };

  struct Options {
    std::uint64_t seed = 1;
    bool is_encrypted = false;
    std::optional<Sync> ignored_sync = {};
    // If set, it holds all files outside kDirectory, such as external SSTs, and must outlive the
    // disk. Only the threads that call the engine use it.
    FileSystem* outside = nullptr;
  };
  static constexpr char kDirectory[] = "kv";

  explicit RocksDisk(const Options& options);
  ~RocksDisk();
  RocksDisk(const RocksDisk&) = delete;
  RocksDisk& operator=(const RocksDisk&) = delete;

  // Opens the engine in kDirectory, with short pauses after failed background jobs. Destroying it
  // is a crash: all calls fail from then on, until Restart().
  Result<std::unique_ptr<KvEngine>> OpenEngine(RocksOptions options);
  // Ends the fault and prepares for the next process. Unsynced changes may be lost if the power has
  // failed or `cuts_power` is true. No engine may be open.
  void Restart(bool cuts_power);

  // Makes `fault` strike at the `change`-th change from now, counting only those whose line for
  // SimFileSystem::SetObserver() contains `text`. A power failure interrupts that change, and the
  // other faults affect the calls after it.
  void Inject(Fault fault, std::uint64_t change, std::string text = {});
  // Returns the injected fault if it has struck.
  std::optional<Fault> struck() const;
  // Cancels or ends the fault, and returns whether it has struck. The power stays off.
  bool EndFault();
  // Flips a random bit in an SST or blob file that is older than the last OpenEngine(), which must
  // have met no fault. Returns false if there is no such file.
  bool FlipBit();

  // Returns the total size of the files whose paths end with `suffix`.
  std::uint64_t BytesOf(std::string_view suffix) const;
  // Returns the Env without encryption, for tests that use RocksDB directly.
  rocksdb::Env& raw_env() const { return *raw_env_; }

 private:
  class Adapter;
  struct Injection {
    Fault fault = Fault::kPowerFailure;
    std::uint64_t changes_left = 0;  // It is zero once the fault has struck.
    std::string text = {};
  };

  // The disk calls this while the mutex is held.
  void OnChange(std::string_view line);

  const Options options_;
  mutable Mutex mutex_;  // It guards the following six fields.
  sim::World world_;     // It only provides the disk's random numbers.
  SeededRandom random_ = world_.NewRandom();
  sim::SimFileSystem disk_{world_};
  bool has_crashed_ = false;
  std::optional<Injection> injection_;
  std::vector<std::string> old_files_;  // The paths that existed before the last OpenEngine().

  std::unique_ptr<rocksdb::Env> raw_env_;
  std::unique_ptr<crypto::Keyring> keyring_;     // It is null without encryption.
  std::shared_ptr<rocksdb::Env> encrypted_env_;  // It is null without encryption.
};

}  // namespace rutile::engine::testing
