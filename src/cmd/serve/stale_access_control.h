#pragma once

#include "client/tls_files.h"
#include "env/env.h"

namespace rutile::cmd {

// Asks the other nodes that the data directory remembers whether the cluster has turned access
// control off, and returns true if one of them says so. Blocks for up to a few seconds.
//
// A node that has stored `access-control on` cannot start without the cluster's secret. It must not
// simply ignore the setting, since it would serve its data to anyone. But the setting may have been
// removed, together with the secret, while the node was down.
bool ClusterHasDisabledAccessControl(FileSystem& files, const client::TlsFiles& tls);

}  // namespace rutile::cmd
