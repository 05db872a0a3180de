#pragma once

#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "env/env.h"
#include "transfer/formats/inspected_reader.h"

namespace rutile::cmd {

inline constexpr std::uint64_t kInputTestSeconds = 1'800'000'000;

// What `batch-put` makes of an input. Each list of messages is joined into lines.
struct InputOutcome {
  std::vector<std::pair<std::string, std::string>> pairs = {};
  std::vector<std::uint64_t> ttls = {};
  std::string error = {};
  std::string warnings = {};
  std::string summary = {};
};

// Reads `text` twice, as `batch-put` reads a large file, at the time kInputTestSeconds.
inline InputOutcome ReadInput(std::string_view text, const PairLayout& layout = {}) {
  class StoppedClock final : public Clock {
   public:
    Instant Now() const override { return {}; }
    std::uint64_t WallMillis() const override { return kInputTestSeconds * 1000; }
  };
  const StoppedClock clock;
  const int fd = ::memfd_create("input", 0);
  EXPECT_EQ(::write(fd, text.data(), text.size()), std::ssize(text));
  const auto reader =
      InspectedReader::Open("/proc/self/fd/" + std::to_string(fd), layout, clock).value();
  ::close(fd);
  std::vector<PairWithTtl> entries;
  for (int pass = 0; pass < 2; ++pass) {
    EXPECT_TRUE(reader->Rewind());
    entries.clear();
    while (true) {
      auto next = reader->Next();
      if (!next.ok()) return {.error = std::string(next.status().message())};
      if (!next.value()) break;
      entries.push_back(*std::move(next).value());
    }
  }
  InputOutcome outcome;
  for (const std::string& line : reader->TakeWarnings(entries)) outcome.warnings += line + "\n";
  EXPECT_TRUE(reader->TakeWarnings({}).empty());
  for (const std::string& line : reader->Summarize()) outcome.summary += line + "\n";
  for (PairWithTtl& entry : entries) {
    outcome.pairs.push_back(std::move(entry.pair));
    outcome.ttls.push_back(entry.ttl_seconds);
  }
  return outcome;
}

}  // namespace rutile::cmd
