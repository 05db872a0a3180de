#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "base/time.h"

namespace rutile::server {

// Samples this process for as long as it lives, in the formats of `pprof`.
class Profile {
 public:
  enum class Of : std::uint8_t {
    kProcessor,  // By gperftools, a hundred times a second of processor time.
    kHeap,       // By jemalloc: what is allocated meanwhile and not freed.
  };

  // kUnavailable while another is taken, or where the allocator takes none.
  static Result<std::unique_ptr<Profile>> Start(Of what);
  ~Profile();
  Profile(const Profile&) = delete;
  Profile& operator=(const Profile&) = delete;

  // Once.
  Result<std::string> Finish();

 private:
  Profile(Of what, int file) : what_(what), file_(file) {}
  std::string Path() const { return "/proc/self/fd/" + std::to_string(file_); }
  void Stop();

  const Of what_;
  const int file_;  // In memory: the libraries write to a path.
  bool is_running_ = false;
};

// Blocks for that time, or until `goes_on` says no.
Result<std::string> TakeProfile(Profile::Of what, const std::function<bool()>& goes_on,
                                Duration time);

}  // namespace rutile::server
