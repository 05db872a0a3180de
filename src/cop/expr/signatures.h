#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string_view>

#include "base/status.h"
#include "cop/expr/function.h"
#include "proto/tipb_functions.pb.h"

namespace rutile::cop {

// A scalar function signature (tipb::ScalarFuncSig): a SQL function for specific argument types.
struct Signature {
  std::string_view function;  // TiDB's name of the SQL function, as EXPLAIN shows it.
  EvalType result;
  bool uses_collation;  // See Function::kUsesCollation.
  // Returns the type of an argument, or nullopt if the function does not take `count` arguments.
  std::optional<EvalType> (*argument)(std::size_t index, std::size_t count);
  ArgumentRole (*role)(std::size_t index, std::size_t count);
  FunctionMaker make;
};

// The registry of scalar functions, by signature id. It is immutable once built, and thread-safe.
class Signatures {
 public:
  // Returns the registry of all supported signatures.
  static const Signatures& Supported();

  // Returns null if the signature is not supported.
  const Signature* Find(int id) const;
  const std::map<int, Signature>& all() const { return all_; }

  // Registers `F`, which derives from Function.
  template <class F>
  void Add(int id, std::string_view function) {
    all_.emplace(id, Signature{.function = function,
                               .result = EvalTypeOf<typename F::Value>(),
                               .uses_collation = F::kUsesCollation,
                               .argument = &F::ArgumentType,
                               .role = &F::RoleOf,
                               .make = &MakeFunctionOf<F>});
  }
  // Registers `F<T>` for every EvalType. REQUIRES: the ids up to kDuration are consecutive from
  // `int_signature`, in the order of EvalType, as they are for most functions. A function may lack
  // a signature for vectors.
  template <template <class> class F>
  void AddForAllEvalTypes(int int_signature, int json_signature,
                          std::optional<int> vector_signature, std::string_view function) {
    Add<F<Int>>(int_signature, function);
    Add<F<double>>(int_signature + 1, function);
    Add<F<Decimal>>(int_signature + 2, function);
    Add<F<StringRef>>(int_signature + 3, function);
    Add<F<DateTime>>(int_signature + 4, function);
    Add<F<Duration>>(int_signature + 5, function);
    Add<F<Json>>(json_signature, function);
    if (vector_signature) Add<F<Vector>>(*vector_signature, function);
  }

 private:
  std::map<int, Signature> all_;
};

// Returns a supported signature, or kUnimplemented with its name.
Result<const Signature*> RequireSignature(int id);

// Each of these registers the functions of one file in the subdirectories.
void AddArithmetic(Signatures* all);
void AddCasts(Signatures* all);
void AddCharsets(Signatures* all);
void AddComparisons(Signatures* all);
void AddConcatenation(Signatures* all);
void AddControl(Signatures* all);
void AddDateArithmetic(Signatures* all);
void AddDateConstructors(Signatures* all);
void AddDateDifferences(Signatures* all);
void AddDateFields(Signatures* all);
void AddDateFormat(Signatures* all);
void AddHashes(Signatures* all);
void AddJsonCasts(Signatures* all);
void AddJsonFunctions(Signatures* all);
void AddLogic(Signatures* all);
void AddMath(Signatures* all);
void AddRadixConversions(Signatures* all);
void AddRegexps(Signatures* all);
void AddStringMatching(Signatures* all);
void AddStringTransforms(Signatures* all);
void AddSubstrings(Signatures* all);
void AddTimeCasts(Signatures* all);
void AddUuids(Signatures* all);
void AddVectors(Signatures* all);

// Returns the signature id of a cast, whether or not it is supported.
int CastSignature(EvalType from, EvalType to);

// Registers each kernel as the cast from the type of its argument to that of its result.
template <auto... kCasts>
void AddEachCast(Signatures* all) {
  const auto add = [all]<class F>() {
    all->Add<F>(CastSignature(*F::ArgumentType(0, 1), EvalTypeOf<typename F::Value>()), "cast");
  };
  (add.template operator()<Strict<kCasts>>(), ...);
}

}  // namespace rutile::cop
