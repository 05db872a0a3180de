#pragma once

#include "base/key_range.h"
#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Runs `rutile delete-range --txn`.
Status DeleteTransactionalKeys(const ClientFlags& flags, const KeyRange& range, bool is_dry_run);

}  // namespace rutile::cmd
