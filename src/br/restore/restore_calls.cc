#include "br/services.h"

namespace rutile::br {

void RegisterRestoreCalls(const Deps&, rpc::Methods*) {}

}  // namespace rutile::br
