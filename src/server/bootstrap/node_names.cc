#include "server/bootstrap/node_names.h"

#include "base/printable.h"

namespace rutile::server {

Status CheckNodeNames(const ServerOptions& options) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--name", options.name));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--zone", options.zone));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--listen", options.listen, kMaxAddressBytes));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--advertise", options.advertise, kMaxAddressBytes));
  RUTILE_RETURN_IF_ERROR(CheckPrintable("--join", options.join, kMaxAddressBytes));
  return CheckPrintable("--status-listen", options.status_listen, kMaxAddressBytes);
}

}  // namespace rutile::server
