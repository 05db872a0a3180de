#include "br/services.h"

namespace rutile::br {

void RegisterBackupCall(const Deps&, rpc::Methods*) {}

}  // namespace rutile::br
