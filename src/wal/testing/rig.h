#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "env/sim/sim_files.h"
#include "env/sim/world.h"
#include "wal/testing/log_model.h"
#include "wal/wal.h"

namespace rutile::wal::testing {

// Exhaustive tests run every kStride-th case. Sanitizer builds run fewer cases, because they look
// for other errors and are up to 40 times slower.
#if defined(RUTILE_SANITIZED)
constexpr std::size_t kStride = 13;
#else
constexpr std::size_t kStride = 1;
#endif

// A test harness with a WAL on a simulated disk, using small segments. Single-threaded.
class Rig {
 public:
  explicit Rig(std::uint64_t seed = 1) : world(seed), files(world) {}

  // Opens or reopens the log, as after the process was killed.
  Status Open();
  // Simulates a power failure and reopens the log. `loss` determines which unsynced data is lost.
  Status CutPower(sim::Loss loss);
  // Closes the log and the simulated process's files.
  void Kill();
  // Reopens the log and returns its dump, or the error message if that fails.
  std::string ReopenAndDump();

  Status Write(const std::vector<RegionWrite>& batch) { return opened.wal->Write(batch); }
  // Writes one batch and syncs it; the test fails when that fails.
  void Append(const RegionWrite& write);

  // These get and replace the contents of all files in the log's directory, keyed by path.
  std::map<std::string, std::string> Files();
  void SetFiles(const std::map<std::string, std::string>& contents);
  // Returns the paths of the segments, oldest first.
  std::vector<std::string> Segments();

  sim::World world;
  sim::SimFileSystem files;
  // Compression is off, because test payloads are repetitive and should take their nominal size.
  Options options = {
      .segment_bytes = 16384, .spare_segments = 1, .max_segments = 4, .compress_from_bytes = 0};
  Wal::Opened opened;
};

// Returns a write that appends `count` entries of `term` after `prev`, each with `bytes` of
// payload.
RegionWrite MakeAppend(std::uint64_t region, LogId prev, std::uint64_t term, std::uint64_t count,
                       std::size_t bytes = 10);
// Returns a write that compacts the log of the region up to `to`.
RegionWrite Compact(std::uint64_t region, LogId to);
LogId Id(std::uint64_t index, std::uint64_t term);
// Returns `bytes` in hexadecimal, for comparison with golden values.
std::string Hex(std::string_view bytes);

}  // namespace rutile::wal::testing
