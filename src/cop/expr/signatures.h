#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "cop/expr/function.h"
#include "proto/tipb_functions.pb.h"

namespace rutile::cop {

// One of SQL's functions for arguments of certain kinds.
struct Signature {
  std::string_view function;  // As TiDB names it in its list of what not to push down.
  Kind result;
  bool collates;
  std::optional<Kind> (*argument)(std::size_t place, std::size_t count);
  ExpressionPtr (*make)(Call call);
};

class Signatures {
 public:
  // All that are served.
  static const Signatures& Served();

  // Null: it is not.
  const Signature* Find(int id) const;
  const std::map<int, Signature>& all() const { return all_; }

  // F is a Function.
  template <class F>
  void Add(int id, std::string_view function) {
    all_.emplace(id, Signature{.function = function,
                               .result = KindOf<typename F::Value>(),
                               .collates = F::kCollates,
                               .argument = &F::Argument,
                               .make = [](Call call) -> ExpressionPtr {
                                 return std::make_unique<F>(std::move(call));
                               }});
  }
  // One for each kind. Most such families are numbered in the order of Kind.
  template <template <class> class F>
  void AddForAllKinds(int of_int, std::string_view function) {
    Add<F<Int>>(of_int, function);
    Add<F<double>>(of_int + 1, function);
    Add<F<Decimal>>(of_int + 2, function);
    Add<F<Text>>(of_int + 3, function);
    Add<F<DateTime>>(of_int + 4, function);
    Add<F<Duration>>(of_int + 5, function);
  }

 private:
  std::map<int, Signature> all_;
};

// Each in the file of its name.
void AddArithmetic(Signatures* all);
void AddCasts(Signatures* all);
void AddComparisons(Signatures* all);
void AddControl(Signatures* all);
void AddLogic(Signatures* all);
void AddStrings(Signatures* all);

// The signature of a cast, whether it is served or not.
int CastSignature(Kind from, Kind to);

}  // namespace rutile::cop
