#include "transfer/copy/session.h"

#include <fmt/core.h>

#include <utility>

#include "base/hex.h"
#include "crypto/digest.h"
#include "transfer/copy/raw_side.h"
#include "transfer/copy/txn_side.h"

namespace rutile::copy {
namespace {

Result<std::unique_ptr<ClusterSide>> OpenSide(const Options& options, const SideOptions& side) {
  const auto named = [&](auto opened) -> Result<std::unique_ptr<ClusterSide>> {
    if (!opened.ok()) return opened.status().WithContext(side.flag);
    return std::unique_ptr<ClusterSide>(std::move(opened).value());
  };
  return options.is_raw ? named(RawSide::Open(side, options.preserves_ttls))
                        : named(TxnSide::Open(side));
}

}  // namespace

Result<Session> Session::Open(const Options& options) {
  Session session;
  RUTILE_ASSIGN_OR_RETURN(session.source, OpenSide(options, options.source));
  RUTILE_ASSIGN_OR_RETURN(session.destination, OpenSide(options, options.destination));
  if (session.source->Name() == session.destination->Name()) {
    return Status(Code::kInvalidArgument,
                  "--from and --to both name " + session.source->Name() +
                      "; give the addresses of another cluster, or another keyspace");
  }
  session.identity =
      fmt::format("{} keys in [{}, {}) from {} to {}", options.is_raw ? "raw" : "transactional",
                  ToHex(options.range.lower), ToHex(options.range.upper), session.source->Name(),
                  session.destination->Name());
  session.name = "copy-" + crypto::Sha256(session.identity).substr(0, 12);
  if (options.only_verifies) return session;
  session.state_path =
      options.state_path.empty() ? "rutile-" + session.name + ".state" : options.state_path;
  RUTILE_ASSIGN_OR_RETURN(session.file, StateFile::Open(session.state_path));
  return session;
}

Result<std::optional<State>> Session::LoadState() const {
  if (file == nullptr) return std::optional<State>();
  RUTILE_ASSIGN_OR_RETURN(std::optional<State> earlier, file->Load());
  if (!earlier || earlier->identity == identity) return earlier;
  return Status(Code::kFailedPrecondition,
                fmt::format("{} belongs to the copy of {}, not of {}; choose another --state",
                            state_path, earlier->identity, identity));
}

}  // namespace rutile::copy
