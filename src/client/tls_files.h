#pragma once

#include "transport/tls_files.h"

namespace rutile::client {

// The paths of the PEM files that configure TLS.
using TlsFiles = transport::TlsFiles;

}  // namespace rutile::client
