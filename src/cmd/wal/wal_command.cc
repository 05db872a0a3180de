#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "base/json.h"
#include "cmd/commands.h"
#include "cmd/wal/wal_flags.h"
#include "node/bootstrap/identity.h"
#include "wal/log_streams.h"
#include "wal/recovery/recovery.h"

// Registers the `rutile wal` subcommands, opens a stopped node's data directory for them, and
// implements `rutile wal verify`.
namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

using WalAction = Result<int> (*)(const WalFlags&);

// Adds a subcommand with the flags that all `rutile wal` commands share.
CLI::App* AddAction(CLI::App& parent, const std::string& name, const std::string& description,
                    const std::shared_ptr<WalFlags>& flags, int* exit_code, WalAction action) {
  CLI::App* command = parent.add_subcommand(name, description);
  command->add_option("--data", flags->data, "Data directory of a stopped node")->required();
  command->add_option("--encryption-key-file", flags->encryption_key_file,
                      "Encryption key file that the node uses");
  command->add_flag("--json", flags->json, "Print JSON");
  OnRunWithCode(*command, exit_code, [flags, action] { return action(*flags); });
  return command;
}

// The totals that `verify` reports, summed over all streams.
struct VerifyTotals {
  int fatal = 0;                      // Findings that prevent the node from starting.
  int repairable = 0;                 // Damage that the node can repair from its peers.
  int regions_with_lost_entries = 0;  // Regions that still need entries lost to such damage.
  int harmless = 0;                   // Normal results of a crash, which the next start cleans up.
  std::size_t segments = 0;
  std::size_t regions = 0;
  std::uint64_t batches = 0;

  bool is_clean() const { return fatal == 0 && repairable == 0; }
};

// Prints a finding, whose first word is its kind.
void PrintFinding(const WalFlags& flags, const std::string& line) {
  if (!flags.json) return PrintLine(line);
  PrintLine(DumpJson(OrderedJson{{"kind", line.substr(0, line.find(' '))}, {"message", line}}));
}

// Returns a finding unless the directory has a valid IDENTITY file and, if --name is given, belongs
// to that node.
std::optional<std::string> FindIdentityProblem(const WalFlags& flags, FileSystem& files) {
  const Result<node::Identity> identity = node::LoadIdentity(files);
  if (identity.status().code() == Code::kNotFound) {
    return "no-identity IDENTITY at offset 0: the identity file is missing; do: restore the file "
           "before starting a node in this directory";
  }
  if (!identity.ok()) return "bad-identity " + std::string(identity.status().message());
  if (flags.name.empty() || identity.value().name == flags.name) return std::nullopt;
  return fmt::format(
      "other-node IDENTITY at offset 0: the directory belongs to node {} (store {}), not to {}; "
      "do: pass that node's directory with --data",
      identity.value().name, ToString(identity.value().store), flags.name);
}

// Prints a line for each region whose log still contains lost entries. Returns their number.
int ReportLostEntries(const WalFlags& flags, const wal::LogIndex& index) {
  int regions = 0;
  for (const auto& [id, region] : index.regions()) {
    const wal::RegionLog log = index.Describe(region);
    if (!log.lost) continue;
    ++regions;
    PrintFinding(
        flags,
        fmt::format(
            "lost-entries region {} peer {}: some entries from {} to {} are corrupt; do: start the "
            "node, which fetches them from the region's other peers; if there are none, restore a "
            "backup",
            ToString(id), ToString(log.peer), ToString(log.lost->first), ToString(log.lost->last)));
  }
  return regions;
}

// Reads one stream, prints its findings and adds its counts to `totals`.
Status VerifyLog(const WalFlags& flags, FileSystem& files, const std::string& directory,
                 VerifyTotals* totals) {
  const wal::LogVisitor visitor{.on_finding =
                                    [&](const wal::Finding& finding) {
                                      PrintFinding(flags, ToString(finding));
                                      ++(finding.PreventsStartup() ? totals->fatal
                                         : finding.IsDamage()      ? totals->repairable
                                                                   : totals->harmless);
                                      return Status();
                                    },
                                .on_batch =
                                    [&](const wal::Segment&, const wal::ScannedBatch&) {
                                      ++totals->batches;
                                      return Status();
                                    }};
  RUTILE_ASSIGN_OR_RETURN(const wal::Recovered log, wal::ReadLog(files, directory, visitor));
  totals->regions_with_lost_entries += ReportLostEntries(flags, log.index);
  totals->segments += log.segments.size();
  totals->regions += log.index.regions().size();
  return {};
}

void PrintVerifyTotals(const VerifyTotals& totals, std::size_t streams) {
  std::printf("%s: %zu segments, %llu batches, %zu regions",
              totals.is_clean() ? "clean" : "damaged", totals.segments,
              static_cast<unsigned long long>(totals.batches), totals.regions);
  if (streams > 1) std::printf(" in %zu streams", streams);
  if (totals.fatal != 0) {
    std::printf("; %d findings with which a node must not start", totals.fatal);
  }
  if (totals.repairable != 0) {
    std::printf("; %d that a node starts with, %d regions having lost entries by it",
                totals.repairable, totals.regions_with_lost_entries);
  }
  if (totals.harmless != 0) std::printf("; %d that the next start puts in order", totals.harmless);
  std::printf("\n");
}

void PrintVerifyTotalsJson(const VerifyTotals& totals, std::size_t streams) {
  PrintLine(DumpJson(OrderedJson{{"kind", totals.is_clean() ? "clean" : "damaged"},
                                 {"streams", streams},
                                 {"segments", totals.segments},
                                 {"batches", totals.batches},
                                 {"regions", totals.regions},
                                 {"fatal", totals.fatal},
                                 {"repairable", totals.repairable},
                                 {"harmless", totals.harmless},
                                 {"regions_with_lost_entries", totals.regions_with_lost_entries}}));
}

}  // namespace

Result<StoppedNode> StoppedNode::Open(const WalFlags& flags,
                                      posix::PosixFileSystem::Access access) {
  StoppedNode node;
  const std::string& data = flags.data;
  node.disk = std::make_unique<posix::PosixFileSystem>(data, access);
  node.files = node.disk.get();
  RUTILE_RETURN_IF_ERROR(node::CheckIsSupported(*node.files));
  const std::string first = wal::Options().directory;
  if (const Status status = node.files->List(first).status(); !status.ok()) {
    const std::string what =
        "--data " + data + ": there is no log that can be read: " + std::string(status.message());
    if (status.code() == Code::kIoError) return Status(Code::kIoError, what);
    return Status(Code::kInvalidArgument, what + "; pass the data directory of a node");
  }
  RUTILE_ASSIGN_OR_RETURN(node.lock, node.files->Lock("LOCK"));
  RUTILE_ASSIGN_OR_RETURN(node.encryption,
                          server::DataEncryption::Open(*node.disk, flags.encryption_key_file));
  if (node.encryption != nullptr) node.files = &node.encryption->files();
  const Result<node::Identity> identity = node::LoadIdentity(*node.files);
  for (std::size_t i = 0;; ++i) {
    std::string directory = wal::StreamDirectory(first, i);
    if (identity.ok()) {
      if (i == identity.value().log_streams) return node;
    } else {
      // Without IDENTITY the number of streams is unknown, so use every directory that exists.
      const Status found = node.files->List(directory).status();
      if (found.code() == Code::kNotFound) return node;
      RUTILE_RETURN_IF_ERROR(found);
    }
    node.logs.push_back(std::move(directory));
  }
}

Result<int> WalVerify(const WalFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const StoppedNode node, StoppedNode::Open(flags));
  FileSystem& files = *node.files;
  VerifyTotals totals;
  if (const std::optional<std::string> problem = FindIdentityProblem(flags, files)) {
    PrintFinding(flags, *problem);
    ++totals.fatal;
  }
  for (const std::string& directory : node.logs) {
    RUTILE_RETURN_IF_ERROR(VerifyLog(flags, files, directory, &totals));
  }
  (flags.json ? PrintVerifyTotalsJson : PrintVerifyTotals)(totals, node.logs.size());
  return totals.is_clean() ? kExitOk : kExitDataFailed;
}

void AddWal(CLI::App& app, int* exit_code) {
  CLI::App* wal =
      app.add_subcommand("wal", "Inspect, export or import the Raft log of a stopped node");
  const auto flags = std::make_shared<WalFlags>();
  const auto region = [&](CLI::App* command) {
    return command->add_option("--region", flags->region, "Region id, as shown by `rutile status`")
        ->check(CLI::PositiveNumber);
  };

  CLI::App* verify =
      AddAction(*wal, "verify", "Verify the whole log and print one line per finding", flags,
                exit_code, WalVerify);
  verify->add_option("--name", flags->name, "Also check that the directory belongs to this node");

  CLI::App* dump =
      AddAction(*wal, "dump", "Print all records in log order", flags, exit_code, WalDump);
  region(dump);
  dump->add_option("--from", flags->from, "Show only records with entries at or after this index");
  dump->add_option("--to", flags->to, "Show only records with entries at or before this index");
  dump->add_option("--segment", flags->segment, "Show only records in this segment file");
  dump->add_flag("--payload", flags->payload,
                 "Also print each entry with its first bytes in hexadecimal");

  AddAction(*wal, "stats", "Show space usage by region and segment", flags, exit_code, WalStats);

  CLI::App* exported = AddAction(*wal, "export", "Write one region's log and hard state to a file",
                                 flags, exit_code, WalExport);
  region(exported)->required();
  exported->add_option("--out", flags->out, "Output file, which must not exist")->required();

  CLI::App* imported =
      AddAction(*wal, "import", "Import an exported region log (can lose acknowledged writes)",
                flags, exit_code, WalImport);
  region(imported);
  AddDryRun(*imported, &flags->is_dry_run);
  imported->add_option("--in", flags->in, "File written by `rutile wal export`")->required();
  imported->add_flag("--replace", flags->replace, "Overwrite the region's existing log");
  imported->add_flag("--i-accept-data-loss", flags->accept_data_loss,
                     "Confirm that the replica may lose acknowledged entries and votes");
}

}  // namespace rutile::cmd
