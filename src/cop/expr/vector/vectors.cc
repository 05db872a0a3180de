// The functions of vectors. As in TiDB, distances are summed in single precision and in the order
// of the dimensions, which decides how they round.
#include <fmt/core.h>

#include <algorithm>
#include <cmath>

#include "cop/expr/cast/number_text.h"
#include "cop/expr/scratch.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// TiDB's errors about vectors have no code of their own.
constexpr int kVectorErrorCode = 1105;

std::optional<double> NullIfNan(double real) {
  return std::isnan(real) ? std::nullopt : std::optional(real);
}

double L1Distance(Vector a, Vector b) {
  float sum = 0;
  for (std::size_t i = 0; i < a.size(); ++i) sum += std::abs(a[i] - b[i]);
  return sum;
}

double L2Distance(Vector a, Vector b) {
  float sum = 0;
  for (std::size_t i = 0; i < a.size(); ++i) sum += (a[i] - b[i]) * (a[i] - b[i]);
  return std::sqrt(double{sum});
}

double NegativeInnerProduct(Vector a, Vector b) {
  float sum = 0;
  for (std::size_t i = 0; i < a.size(); ++i) sum += a[i] * b[i];
  return -sum;
}

double CosineDistance(Vector a, Vector b) {
  float product = 0;
  float a_squared = 0;
  float b_squared = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    product += a[i] * b[i];
    a_squared += a[i] * a[i];
    b_squared += b[i] * b[i];
  }
  const double cosine = product / std::sqrt(double{a_squared} * b_squared);
  return std::isnan(cosine) ? cosine : 1 - std::clamp(cosine, -1.0, 1.0);
}

template <double (*kMetric)(Vector, Vector)>
std::optional<double> VectorDistance(const Function& call, const Vector& a, const Vector& b) {
  if (a.size() == b.size()) return NullIfNan(kMetric(a, b));
  return call.context().Fail(
      {.code = kVectorErrorCode,
       .message = fmt::format("vectors have different dimensions: {} and {}", a.size(), b.size())});
}

// Unlike the distances, the norm is summed in double precision.
std::optional<double> VectorNorm(const Function& /*call*/, const Vector& vector) {
  double sum = 0;
  for (std::size_t i = 0; i < vector.size(); ++i) sum += double{vector[i]} * vector[i];
  return NullIfNan(std::sqrt(sum));
}

std::optional<Int> VectorDimensions(const Function& /*call*/, const Vector& vector) {
  return static_cast<Int>(vector.size());
}

std::optional<StringRef> VectorAsText(const Function& call, const Vector& vector) {
  if (!call.context().CheckTimeAfter(vector.body().size())) return std::nullopt;
  Scratch<char> text(call.context().memory());
  text.Push('[');
  for (std::size_t i = 0; i < vector.size(); ++i) {
    if (i > 0) text.Push(',');
    text.Append(FormatReal(vector[i]));
  }
  text.Push(']');
  return call.context().CopyString(text.view());
}

// As in TiKV, the casts of a vector ignore the length of their result type.
std::optional<Vector> CastVectorAsVector(const Function& /*call*/, const Vector& vector) {
  return vector;
}

}  // namespace

void AddVectors(Signatures* all) {
  all->Add<Strict<VectorDimensions>>(tipb::VecDimsSig, "vec_dims");
  all->Add<Strict<VectorDistance<L1Distance>>>(tipb::VecL1DistanceSig, "vec_l1_distance");
  all->Add<Strict<VectorDistance<L2Distance>>>(tipb::VecL2DistanceSig, "vec_l2_distance");
  all->Add<Strict<VectorDistance<NegativeInnerProduct>>>(tipb::VecNegativeInnerProductSig,
                                                         "vec_negative_inner_product");
  all->Add<Strict<VectorDistance<CosineDistance>>>(tipb::VecCosineDistanceSig,
                                                   "vec_cosine_distance");
  all->Add<Strict<VectorNorm>>(tipb::VecL2NormSig, "vec_l2_norm");
  all->Add<Strict<VectorAsText>>(tipb::VecAsTextSig, "vec_as_text");
  all->Add<Strict<VectorAsText>>(tipb::CastVectorFloat32AsString, "cast");
  all->Add<Strict<CastVectorAsVector>>(tipb::CastVectorFloat32AsVectorFloat32, "cast");
}

}  // namespace rutile::cop
