#include "cop/expr/signatures.h"

namespace rutile::cop {

const Signatures& Signatures::Supported() {
  static const Signatures supported = [] {
    Signatures all;
    AddArithmetic(&all);
    AddCasts(&all);
    AddComparisons(&all);
    AddControl(&all);
    AddLogic(&all);
    AddStrings(&all);
    AddTimeCasts(&all);
    return all;
  }();
  return supported;
}

const Signature* Signatures::Find(int id) const {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : &found->second;
}

}  // namespace rutile::cop
