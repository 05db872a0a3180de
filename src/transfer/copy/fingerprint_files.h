#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/mutex.h"
#include "job/state_file.h"
#include "transfer/copy/fingerprints.h"

namespace rutile::copy {

// Keeps a copy's Fingerprints beside its state file. A run logs each pair before it writes it, so
// the files cover all of the copy's pairs whenever its process dies.
//
// Only Record() is thread-safe.
class FingerprintFiles {
 public:
  FingerprintFiles(job::Process& process, const std::string& state_path);

  // Returns nullopt if the destination's pairs are unknown.
  Result<std::optional<Fingerprints>> Load() const;

  // `earlier` describes the destination before the run, and is null if it is unknown.
  Status BeginRun(const Fingerprints* earlier);
  Status Record(std::span<const std::uint64_t> fingerprints, bool will_write);
  // Unless the run `knows_ttls`, any of its pairs may expire.
  Status EndRun(bool has_read_all_keys, bool knows_ttls);

 private:
  job::StateFile table_;
  const std::string log_name_;
  std::optional<Fingerprints> earlier_;
  std::unique_ptr<File> log_;
  Mutex mutex_;
  std::uint64_t log_bytes_ GUARDED_BY(mutex_) = 0;
  Fingerprints copied_ GUARDED_BY(mutex_);
};

}  // namespace rutile::copy
