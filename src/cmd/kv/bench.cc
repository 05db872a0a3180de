#include <fmt/core.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "base/json.h"
#include "base/key_range.h"
#include "base/utf8.h"
#include "bench/load/runner.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "job/posix/signals.h"
#include "transport/h2/tls.h"

namespace rutile::cmd {
namespace {

struct BenchFlags {
  ClientFlags client = {};
  std::string target = "rutile";
  std::string api = "unary";
  std::string workload = "put";
  std::string distribution = "uniform";
  double duration_seconds = 10;
  double warmup_seconds = 1;
  bool json = false;
  bool progress = false;
  bool overwrites = false;
  bool is_dry_run = false;
  bench::LoadOptions load = {};
};

double Micros(Duration duration) { return static_cast<double>(duration.count()) / 1e3; }

nlohmann::json ToJson(const BenchFlags& flags, const bench::LoadReport& report) {
  const bench::Histogram& latency = report.latency;
  return {{"target", flags.target},
          {"api", flags.api},
          {"workload", flags.workload},
          {"distribution", flags.distribution},
          {"keys", flags.load.workload.keys},
          {"key_bytes", flags.load.workload.key_bytes},
          {"value_bytes", flags.load.workload.value_bytes},
          {"concurrency", flags.load.concurrency},
          {"connections", flags.load.client.connections},
          {"rate", flags.load.rate},
          {"seconds", ToSeconds(report.elapsed)},
          {"operations", latency.count()},
          {"operations_per_second", report.PerSecond()},
          {"errors", report.errors},
          {"first_error", report.first_error},
          {"not_found", report.not_found},
          {"retries", report.retries},
          {"latency_us",
           {{"mean", Micros(latency.Mean())},
            {"p50", Micros(latency.Percentile(50))},
            {"p90", Micros(latency.Percentile(90))},
            {"p99", Micros(latency.Percentile(99))},
            {"p99.9", Micros(latency.Percentile(99.9))},
            {"max", Micros(latency.max())}}},
          {"max_gap_us", Micros(report.max_gap)},
          {"client_cpu_us_per_operation", report.ClientCpuMicros()}};
}

void Print(const bench::LoadReport& report) {
  const bench::Histogram& latency = report.latency;
  const auto ms = [](Duration duration) { return Micros(duration) / 1e3; };
  PrintLine(fmt::format("{} operations in {:.1f} s: {:.0f} a second", latency.count(),
                        ToSeconds(report.elapsed), report.PerSecond()));
  std::printf("latency (ms)  p50 %.3f  p90 %.3f  p99 %.3f  p99.9 %.3f  max %.3f\n",
              ms(latency.Percentile(50)), ms(latency.Percentile(90)), ms(latency.Percentile(99)),
              ms(latency.Percentile(99.9)), ms(latency.max()));
  PrintLine(fmt::format("longest time without a success {:.1f} ms, requests sent again {}",
                        ms(report.max_gap), report.retries));
  std::printf("load generator %.1f us of processor time an operation\n", report.ClientCpuMicros());
  if (report.not_found > 0) {
    PrintLine(
        fmt::format("{} reads found nothing: --preload writes the keys first", report.not_found));
  }
  if (report.errors > 0) {
    PrintLine(fmt::format("{} errors, the first: {}", report.errors, report.first_error));
  }
}

// Prints one progress line. On a terminal it overwrites the previous one.
void PrintProgress(const bench::LoadProgress& progress, bool terminal) {
  std::fprintf(
      stderr, "%s%-10s %5.1f s %3.0f %%  %8.0f ops/s  p50 %7.2f ms  p99 %7.2f ms  %llu errors%s",
      terminal ? "\r" : "", progress.phase, ToSeconds(progress.elapsed), progress.share * 100,
      progress.per_second, Micros(progress.p50) / 1e3, Micros(progress.p99) / 1e3,
      static_cast<unsigned long long>(progress.errors), terminal ? "\033[K" : "\n");
  std::fflush(stderr);
}

void FillLoadOptions(const BenchFlags& flags, bench::LoadOptions* load) {
  load->target.endpoints = flags.client.EndpointList();
  load->target.op_timeout = Milliseconds(flags.client.timeout_ms);
  load->client.token = flags.client.token;
  load->target.kind = flags.target == "etcd" ? bench::TargetKind::kEtcd
                      : flags.api == "batch" ? bench::TargetKind::kRawBatch
                                             : bench::TargetKind::kRawUnary;
  load->workload.mixed = flags.workload == "mixed";
  load->workload.kind = flags.workload == "get"    ? bench::OpKind::kGet
                        : flags.workload == "scan" ? bench::OpKind::kScan
                                                   : bench::OpKind::kPut;
  load->workload.distribution = flags.distribution == "zipf"     ? bench::Distribution::kZipf
                                : flags.distribution == "latest" ? bench::Distribution::kLatest
                                                                 : bench::Distribution::kUniform;
  const auto seconds = [](double count) {
    return Duration(static_cast<Duration::rep>(std::clamp(count, -1.0, 1e6) * 1e9));
  };
  load->duration = seconds(flags.duration_seconds);
  load->warmup = seconds(flags.warmup_seconds);
}

// Fails if the start of `range` has a key of the workload whose value is not from a benchmark.
Status CheckOnlyBenchValues(const BenchFlags& flags, const bench::Workload& workload,
                            const KeyRange& range) {
  constexpr std::size_t kMaxCheckedBytes = std::size_t{32} << 20;
  constexpr std::size_t kMinDistinctiveBytes = 4;  // Shorter values match by chance.
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_RETURN_IF_ERROR(session->UseKeyspace(""));
  const auto scan = session->raw().OpenScan(range.lower, range.upper, {.limit = 100'000});
  // Binary values of these sizes count as random. That is fast, and it covers other seeds.
  std::set<std::size_t> sizes = {flags.load.workload.value_bytes};
  for (std::size_t bytes = 0; bytes < kMaxCheckedBytes;) {
    RUTILE_ASSIGN_OR_RETURN(const auto pairs, client::Await(*scan, &client::RawScan::Next));
    if (pairs.empty()) break;
    for (const auto& [key, value] : pairs) {
      bytes += value.size();
      const bool is_known_size = sizes.contains(value.size());
      if (key.size() != range.lower.size() ||
          key.find_first_not_of("0123456789") != std::string::npos ||
          (is_known_size && !IsValidUtf8(value)))
        continue;
      if ((!is_known_size && value.size() < kMinDistinctiveBytes) || !workload.CanWrite(value)) {
        return Status(Code::kFailedPrecondition,
                      "the benchmark would overwrite the key " + key +
                          ", whose value is not from a benchmark with this seed; choose another "
                          "--key-bytes, or pass --overwrite");
      }
      sizes.insert(value.size());
    }
  }
  return {};
}

Status RunBench(const BenchFlags& flags, int* exit_code) {
  if (flags.target == "etcd" && flags.api == "batch") {
    return Status(Code::kInvalidArgument, "--api batch is not supported with --target etcd");
  }
  if (flags.target == "etcd" && flags.load.target.is_low_priority) {
    return Status(Code::kInvalidArgument, "--low-priority is not supported with --target etcd");
  }
  bench::LoadOptions load = flags.load;
  FillLoadOptions(flags, &load);
  RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const auto workload, bench::Workload::New(load.workload));
  const std::string first(workload->Load(0).key);
  const std::string last(workload->Load(load.workload.keys - 1).key);
  const bool writes = load.preload || load.workload.kind == bench::OpKind::kPut;
  if (writes && !flags.overwrites && flags.target != "etcd") {
    RUTILE_RETURN_IF_ERROR(CheckOnlyBenchValues(flags, *workload, {first, last + '\0'}));
  }
  if (flags.is_dry_run) {
    return PrintDryRun(fmt::format("{} the keys {} to {}", writes ? "write" : "read", first, last),
                       flags.json);
  }
  if (!flags.client.tls.empty()) {
    using transport::TlsContext;
    RUTILE_ASSIGN_OR_RETURN(load.client.tls,
                            TlsContext::Load(flags.client.tls, TlsContext::Side::kClient));
  }
  job::CatchSignals();
  load.is_interrupted = [] { return job::RequestedStop() != job::Stop::kNone; };
  const bool terminal = isatty(STDERR_FILENO) != 0;
  if (terminal || flags.progress) {
    load.progress = [terminal](const bench::LoadProgress& progress) {
      PrintProgress(progress, terminal);
    };
  }
  const Result<bench::LoadReport> report = bench::RunLoad(load);
  if (terminal) std::fputs("\r\033[K", stderr);
  RUTILE_RETURN_IF_ERROR(report.status());
  flags.json ? PrintLine(DumpJson(ToJson(flags, report.value()))) : Print(report.value());
  if (report.value().errors > 0 || report.value().latency.count() == 0) *exit_code = kExitFailed;
  return {};
}

void AddWorkloadFlags(CLI::App& command, const std::shared_ptr<BenchFlags>& flags) {
  bench::WorkloadOptions& workload = flags->load.workload;
  command.add_option("--workload", flags->workload, "Type of operations to run")
      ->check(CLI::IsMember({"put", "get", "scan", "mixed"}));
  command.add_option("--read-ratio", workload.read_ratio, "Fraction of gets in the mixed workload");
  command.add_option("--keys", workload.keys, "Number of distinct keys");
  command.add_option("--key-bytes", workload.key_bytes, "Key size in bytes");
  command.add_option("--value-bytes", workload.value_bytes, "Value size in bytes");
  command.add_option("--scan-limit", workload.scan_limit, "Maximum number of pairs per scan");
  command.add_option("--distribution", flags->distribution, "Key access distribution")
      ->check(CLI::IsMember({"uniform", "zipf", "latest"}));
  command.add_option("--seed", workload.seed, "Random seed for keys and values");
  command.add_flag("--preload", flags->load.preload, "Write every key once before the run");
}

}  // namespace

void AddBench(CLI::App& app, int* exit_code) {
  auto flags = std::make_shared<BenchFlags>();
  CLI::App* command = app.add_subcommand(
      "bench", "Benchmark a cluster; writes keys that are zero-padded decimal numbers");
  flags->client.AddTo(*command);
  command->option_defaults()->always_capture_default();
  command
      ->add_option("--target", flags->target,
                   "Protocol of the target cluster; for etcd, list the leader first in --endpoint")
      ->check(CLI::IsMember({"rutile", "etcd"}));
  command
      ->add_option("--api", flags->api,
                   "Send one RPC per operation (unary) or use the BatchCommands stream (batch)")
      ->check(CLI::IsMember({"unary", "batch"}));
  command->add_option("--batch", flags->load.target.batch,
                      "Maximum number of operations per batch");
  AddWorkloadFlags(*command, flags);
  command->add_option("--concurrency", flags->load.concurrency,
                      "Maximum number of operations in flight");
  command->add_option("--connections", flags->load.client.connections,
                      "Number of connections to each server");
  command->add_option("--rate", flags->load.rate,
                      "Operations to start per second; 0 starts one whenever another completes");
  command->add_option("--duration", flags->duration_seconds,
                      "Duration of the measurement in seconds");
  command->add_option("--warmup", flags->warmup_seconds,
                      "Warm-up time before the measurement, in seconds");
  command->add_flag("--low-priority", flags->load.target.is_low_priority,
                    "Send the requests with a low priority");
  command->add_flag("--json", flags->json, "Print the result as JSON");
  command->add_flag("--progress", flags->progress,
                    "Print progress to stderr every second, even if it is not a terminal");
  command->add_flag("--overwrite", flags->overwrites, "Also overwrite an application's values");
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags, exit_code] { return RunBench(*flags, exit_code); });
}

}  // namespace rutile::cmd
