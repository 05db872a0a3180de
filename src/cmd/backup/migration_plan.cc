#include "cmd/backup/migration_plan.h"

#include <filesystem>
#include <iomanip>
#include <sstream>
#include <type_traits>

#include "job/state_file.h"

namespace rutile::cmd {
namespace {

constexpr char kPlanHeader[] = "rutile migration plan 1";
// Version 2 has the same lines, and is written to record --assume-no-raw-writes.
constexpr char kNoRawWritesPlanHeader[] = "rutile migration plan 2";

// Calls `visit(name, field)` for each line of the file, in order.
template <class Visit>
void VisitPlan(MigrationPlan& plan, const Visit& visit) {
  CopyFlags& flags = plan.flags;
  for (ClientFlags* side : {&flags.from, &flags.to}) {
    const std::string name = side == &flags.from ? "from" : "to";
    visit(name, side->endpoints);
    visit(name + "-keyspace", side->keyspace);
    visit(name + "-tls-ca", side->tls.ca);
    visit(name + "-tls-cert", side->tls.cert);
    visit(name + "-tls-key", side->tls.key);
    visit(name + "-token-file", side->token_file);
  }
  visit("keys", flags.keys);
  visit("start", flags.options.range.lower);
  visit("end", flags.options.range.upper);
  visit("prefix", flags.prefix);
  visit("format", flags.format);
  visit("no-ttl", flags.drops_ttls);
  visit("ingest", flags.options.ingests);
  visit("jobs", flags.options.work.threads);
  visit("rate-mib", flags.mib_per_second);
  visit("safe-point-ttl-seconds", flags.safe_point_ttl_seconds);
  visit("timeout-ms", flags.timeout_ms);
  visit("buffer-bytes", flags.buffer_bytes);
  visit("identity", plan.identity);
  visit("feed", plan.has_feed);
  visit("ttls", plan.has_ttls);
  visit("back", plan.is_way_back);
  visit("switched", plan.has_switched);
  visit("crc", plan.checksum.crc64_xor);
  visit("pairs", plan.checksum.pairs);
  visit("bytes", plan.checksum.bytes);
}

// Returns what a stream reads or writes for a field.
template <class Field>
decltype(auto) InPlan(Field& field) {
  if constexpr (std::is_same_v<Field, std::string>) {
    return std::quoted(field);
  } else {
    return field;
  }
}

}  // namespace

Result<std::optional<MigrationPlan>> MigrationPlan::Load(const std::string& directory) {
  const job::StateFile file(job::ThisProcess(), directory + "/plan");
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> text, file.Load());
  if (!text) return std::optional<MigrationPlan>();
  std::istringstream in(*text);
  std::string word;
  bool is_valid = std::getline(in, word) && (word == kPlanHeader || word == kNoRawWritesPlanHeader);
  MigrationPlan plan;
  plan.flags.options.assumes_no_raw_writes = word == kNoRawWritesPlanHeader;
  VisitPlan(plan, [&](const std::string& name, auto& field) {
    is_valid = is_valid && in >> word >> InPlan(field) && word == name;
  });
  if (is_valid) return std::optional(std::move(plan));
  return Status(
      Code::kFailedPrecondition,
      file.path() + " is not the plan of a migration, or a newer version of rutile wrote it");
}

Result<MigrationPlan> MigrationPlan::LoadExisting(const std::string& directory) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<MigrationPlan> plan, Load(directory));
  if (plan) return *plan;
  return Status(Code::kFailedPrecondition,
                "the migration in " + directory +
                    " does not exist; give the --dir of `rutile migrate start`");
}

Status MigrationPlan::Save(const std::string& directory) const {
  MigrationPlan plan = *this;
  // The cutover may have another working directory.
  for (ClientFlags* side : {&plan.flags.from, &plan.flags.to}) {
    for (std::string* path : {&side->tls.ca, &side->tls.cert, &side->tls.key, &side->token_file}) {
      std::error_code ignored;
      if (!path->empty()) *path = std::filesystem::absolute(*path, ignored);
    }
  }
  std::ostringstream out;
  out << (flags.options.assumes_no_raw_writes ? kNoRawWritesPlanHeader : kPlanHeader) << '\n';
  VisitPlan(plan, [&](const std::string& name, auto& field) {
    out << name << ' ' << InPlan(field) << '\n';
  });
  return job::StateFile(job::ThisProcess(), directory + "/plan").Save(out.str());
}

}  // namespace rutile::cmd
