#include "cop/expr/signatures.h"

namespace rutile::cop {

const Signatures& Signatures::Supported() {
  static const Signatures supported = [] {
    Signatures all;
    for (const auto add :
         {AddArithmetic, AddCasts, AddComparisons, AddControl, AddLogic, AddStrings}) {
      add(&all);
    }
    return all;
  }();
  return supported;
}

const Signature* Signatures::Find(int id) const {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : &found->second;
}

}  // namespace rutile::cop
