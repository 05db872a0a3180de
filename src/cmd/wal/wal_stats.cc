#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "cmd/wal/wal_flags.h"
#include "wal/log_usage.h"

// Implements `rutile wal stats`, which reports a stopped node's WAL usage by region and segment.
namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

Json RegionJson(RegionId id, const wal::RegionUsage& usage) {
  Json terms = Json::array();
  for (const wal::TermRun& run : usage.log.runs) {
    terms.push_back({{"from", run.start.value()}, {"term", run.term.value()}});
  }
  return {{"region", id.value()},
          {"peer", usage.log.peer.value()},
          {"first", usage.log.base.index.value() + 1},
          {"last", usage.log.last.index.value()},
          {"base_term", usage.log.base.term.value()},
          {"last_term", usage.log.last.term.value()},
          {"terms", std::move(terms)},
          {"live_bytes", usage.live_bytes},
          {"garbage_bytes", usage.garbage_bytes},
          {"segments", usage.segments},
          {"contradicted", usage.contradicted}};
}

// Appends one stream's regions, segments and pinning regions to the arrays in `out`.
void AddLists(const wal::LogUsage& usage, Json* out) {
  for (const auto& [id, region] : usage.regions)
    (*out)["regions"].push_back(RegionJson(id, region));
  for (const auto& [number, segment] : usage.segments) {
    (*out)["segments"].push_back({{"number", number},
                                  {"file", segment.path},
                                  {"bytes", segment.file_bytes},
                                  {"written_bytes", segment.written_bytes},
                                  {"live_bytes", segment.live_bytes},
                                  {"batches", segment.batches}});
  }
  for (const RegionId id : usage.PinningRegions()) (*out)["oldest_pinned_by"].push_back(id.value());
}

// Returns the combined usage of all streams.
Json UsageJson(const std::vector<wal::LogUsage>& streams) {
  std::uint64_t files = 0, spare_files = 0, bytes = 0, spare_bytes = 0, live_bytes = 0;
  Json out = {{"regions", Json::array()},
              {"segments", Json::array()},
              {"oldest_pinned_by", Json::array()},
              {"space_amplification", nullptr}};
  for (const wal::LogUsage& usage : streams) {
    files += usage.segments.size();
    spare_files += usage.spare_files;
    bytes += usage.file_bytes();
    spare_bytes += usage.spare_bytes;
    live_bytes += usage.live_bytes();
    AddLists(usage, &out);
  }
  out.update({{"files", files},
              {"spare_files", spare_files},
              {"bytes", bytes},
              {"spare_bytes", spare_bytes},
              {"live_bytes", live_bytes}});
  if (live_bytes != 0) {
    out["space_amplification"] = static_cast<double>(bytes) / static_cast<double>(live_bytes);
  }
  return out;
}

void Print(const Json& usage) {
  std::printf("%-8s %-6s %10s %10s %6s %12s %12s  %s\n", "region", "peer", "first", "last", "term",
              "live", "garbage", "segments");
  for (const Json& region : usage["regions"]) {
    std::printf("%-8s %-6s %10s %10s %6s %12s %12s  %s%s\n", region["region"].dump().c_str(),
                region["peer"].dump().c_str(), region["first"].dump().c_str(),
                region["last"].dump().c_str(), region["last_term"].dump().c_str(),
                region["live_bytes"].dump().c_str(), region["garbage_bytes"].dump().c_str(),
                region["segments"].dump().c_str(),
                region["contradicted"].get<bool>() ? " CONTRADICTED: not to be believed" : "");
  }
  std::printf("\n%-32s %12s %12s %12s %8s\n", "segment", "bytes", "written", "live", "batches");
  for (const Json& segment : usage["segments"]) {
    std::printf("%-32s %12s %12s %12s %8s\n", segment["file"].get<std::string>().c_str(),
                segment["bytes"].dump().c_str(), segment["written_bytes"].dump().c_str(),
                segment["live_bytes"].dump().c_str(), segment["batches"].dump().c_str());
  }
  std::printf("\n%s segments of %s bytes, %s spare files of %s bytes; %s bytes live",
              usage["files"].dump().c_str(), usage["bytes"].dump().c_str(),
              usage["spare_files"].dump().c_str(), usage["spare_bytes"].dump().c_str(),
              usage["live_bytes"].dump().c_str());
  if (usage["space_amplification"].is_number()) {
    std::printf(", space amplification %.1f", usage["space_amplification"].get<double>());
  }
  std::printf("\nthe oldest segment of each stream is needed by regions %s\n",
              usage["oldest_pinned_by"].dump().c_str());
}

}  // namespace

Result<int> WalStats(const WalFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const StoppedNode node, StoppedNode::Open(flags));
  bool damaged = false;
  std::vector<wal::LogUsage> streams;
  for (const std::string& directory : node.logs) {
    Result<wal::LogUsage> usage =
        wal::MeasureLog(*node.files, directory, [&](const wal::Finding& finding) {
          std::fprintf(stderr, "%s\n", ToString(finding).c_str());
          damaged |= finding.IsDamage();
          return Status();
        });
    if (!usage.ok()) return usage.status();
    streams.push_back(std::move(usage).value());
  }
  flags.json ? PrintJson(UsageJson(streams)) : Print(UsageJson(streams));
  return damaged ? kExitDataFailed : kExitOk;
}

}  // namespace rutile::cmd
