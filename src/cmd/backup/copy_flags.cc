#include "cmd/backup/copy_flags.h"

#include <CLI/CLI.hpp>
#include <vector>

#include "cmd/credentials.h"
#include "config/address_url.h"
#include "env/posix/allocator.h"
#include "server/security/secrets.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {
namespace {

// Checks the flags of one side, whose names start with `flag`, and that the cluster is reachable.
Result<copy::SideOptions> SideOptionsOf(ClientFlags side, const std::string& flag,
                                        std::int64_t timeout_ms) {
  side.timeout_ms = timeout_ms;
  RUTILE_RETURN_IF_ERROR(RejectUrlPaths(flag, side.endpoints));
  if (side.tls.empty()) RUTILE_RETURN_IF_ERROR(RejectHttps(flag, side.endpoints, flag + "-tls-ca"));
  if (!side.token_file.empty()) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> tokens,
                            server::ReadSecrets(side.token_file));
    if (!tokens.empty()) side.token = tokens.front();
  }
  RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(side, flag).WithContext(flag));
  return copy::SideOptions{.client = side.ToOptions(), .keyspace = side.keyspace, .flag = flag};
}

// Adds --from, --from-keyspace and the flags for the source's credentials, or --to and so on. They
// have no environment variables, so that one cluster's token never reaches the other.
void AddSideOptions(CLI::App& command, const std::string& flag, const std::string& name,
                    ClientFlags& side) {
  const CLI::Option* const endpoint =
      command
          .add_option(flag, side.endpoints,
                      "Comma-separated addresses of the " + name + ": Rutile nodes, or TiKV's PD")
          ->required();
  command.add_option(flag + "-keyspace", side.keyspace,
                     "Keyspace of the " + name + " (API version v2 only)");
  AddCredentialsOption(command, flag + "-credentials",
                       "File with the TLS files for the " + name + ", as `rutile init` writes it",
                       endpoint, &side);
  command.add_option(flag + "-tls-ca", side.tls.ca,
                     "CA certificates (PEM) for verifying the " + name + "; enables TLS");
  command.add_option(flag + "-tls-cert", side.tls.cert, "Client certificate (PEM) for the " + name);
  command.add_option(flag + "-tls-key", side.tls.key, "Private key (PEM) of that certificate");
  command.add_option(flag + "-token-file", side.token_file,
                     "File containing an access token for the " + name);
}

}  // namespace

Result<copy::Options> CopyOptionsOf(const CopyFlags& flags) {
  posix::KeepFreedMemory();
  copy::Options options = flags.options;
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.format));
  RUTILE_ASSIGN_OR_RETURN(options.range.lower, ParseBytes(format, options.range.lower));
  RUTILE_ASSIGN_OR_RETURN(options.range.upper, ParseBytes(format, options.range.upper));
  RUTILE_ASSIGN_OR_RETURN(const std::string prefix, ParseBytes(format, flags.prefix));
  if (!prefix.empty()) options.range = KeyRange::WithPrefix(prefix);
  if (options.range.empty()) {
    return Status(Code::kInvalidArgument, "--end must be greater than --start");
  }
  options.is_raw = flags.keys == "raw";
  if (flags.drops_ttls && !options.is_raw) {
    return Status(Code::kInvalidArgument, "--no-ttl applies only to --keys raw");
  }
  options.preserves_ttls = !flags.drops_ttls;
  options.safe_point_ttl = Seconds(flags.safe_point_ttl_seconds);
  options.work.bytes_per_second = static_cast<std::uint64_t>(flags.mib_per_second * (1 << 20));
  RUTILE_ASSIGN_OR_RETURN(options.source, SideOptionsOf(flags.from, "--from", flags.timeout_ms));
  RUTILE_ASSIGN_OR_RETURN(options.destination, SideOptionsOf(flags.to, "--to", flags.timeout_ms));
  return options;
}

void AddCopyOptions(CLI::App& command, CopyFlags& flags) {
  copy::Options& options = flags.options;
  AddSideOptions(command, "--from", "source", flags.from);
  AddSideOptions(command, "--to", "destination", flags.to);
  command.add_option("--keys", flags.keys, "Kind of keys to copy: raw or transactional")
      ->check(CLI::IsMember({"raw", "txn"}))
      ->required();
  command.add_option("--start", options.range.lower, "Start of the key range (inclusive)");
  command.add_option("--end", options.range.upper, "End of the key range (exclusive)");
  command.add_option("--prefix", flags.prefix, "Copy only keys with this prefix")
      ->excludes("--start", "--end");
  command.add_option("--format", flags.format, "Encoding of these keys: text, hex or escaped")
      ->capture_default_str();
  command.add_flag(
      "--no-ttl", flags.drops_ttls,
      "Neither copy nor compare the TTLs of raw keys, which saves a call for each key");
  command.add_flag("--overwrite", options.overwrites,
                   "Replace or delete keys in the destination that this copy did not write");
  command.add_flag("--take-over", options.takes_over,
                   "End another copy or restore that owns the destination's range");
  command.add_flag_callback(
      "--no-ingest", [&options] { options.ingests = false; },
      "Fill an empty range with ordinary writes instead of SSTs, so that its change feeds have the "
      "rows");
  command.add_flag("--assume-no-raw-writes", options.assumes_no_raw_writes,
                   "Allow a feed on a TiKV with API V1, which a short raw key then crashes");
  command.add_option("--jobs", options.work.threads, "Number of concurrent jobs")
      ->check(CLI::Range(1, 256))
      ->capture_default_str();
  command
      .add_option("--rate-mib", flags.mib_per_second,
                  "Limit on reads from the source, in MiB per second (default: unlimited)")
      ->check(CLI::Range(0.001, 1e6));
  command
      .add_option("--safe-point-ttl-seconds", flags.safe_point_ttl_seconds,
                  "How long an interrupted or stopped copy holds back the source's GC")
      ->check(CLI::Range(2, 30 * 24 * 3600))
      ->capture_default_str();
  command.add_option("--timeout-ms", flags.timeout_ms, "Timeout for each request")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  command
      .add_option("--buffer-bytes", flags.buffer_bytes,
                  "Memory for changes that wait, which limits the size of a followed transaction")
      ->check(CLI::Range(std::size_t{1} << 20, std::size_t{64} << 30))
      ->capture_default_str();
}

}  // namespace rutile::cmd
