#include "cop/expr/signatures.h"

#include <string>

namespace rutile::cop {

const Signatures& Signatures::Supported() {
  static const Signatures supported = [] {
    Signatures all;
    AddArithmetic(&all);
    AddCasts(&all);
    AddCharsets(&all);
    AddComparisons(&all);
    AddConcatenation(&all);
    AddControl(&all);
    AddHashes(&all);
    AddDateArithmetic(&all);
    AddDateConstructors(&all);
    AddDateDifferences(&all);
    AddDateFields(&all);
    AddDateFormat(&all);
    AddJsonCasts(&all);
    AddJsonFunctions(&all);
    AddLogic(&all);
    AddMath(&all);
    AddRadixConversions(&all);
    AddRegexps(&all);
    AddStringMatching(&all);
    AddStringTransforms(&all);
    AddSubstrings(&all);
    AddTimeCasts(&all);
    AddUuids(&all);
    AddVectors(&all);
    return all;
  }();
  return supported;
}

const Signature* Signatures::Find(int id) const {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : &found->second;
}

Result<const Signature*> RequireSignature(int id) {
  if (const Signature* signature = Signatures::Supported().Find(id)) return signature;
  const std::string name =
      tipb::ScalarFuncSig_IsValid(id) ? tipb::ScalarFuncSig_Name(id) : std::to_string(id);
  return Status(Code::kUnimplemented,
                "the function " + name +
                    " is not supported by Rutile's coprocessor; have TiDB compute it by adding it "
                    "to mysql.expr_pushdown_blacklist");
}

}  // namespace rutile::cop
