// Elementary functions that round like those of Go on x86-64, which TiDB uses.
//
// The C library is more accurate, but TiDB folds constants itself, so `EXP(x) = EXP(2)` and
// `FLOOR(LOG10(x))` would depend on where they are computed. Go uses the published approximations
// of fdlibm (logarithm), SLEEF (exponential) and Cephes (trigonometry). The order of operations
// decides the last bit, so the compiler must not contract them.
#pragma once

namespace rutile::cop::go_math {

// These three functions require a positive argument.
double Log(double x);
double Log2(double x);
double Log10(double x);

double Exp(double x);
double Pow(double base, double exponent);

// From 2^29 on, these three functions use the C library, and may differ from Go in the last bit.
double Sin(double x);
double Cos(double x);
double Tan(double x);

// These two functions require an argument in [-1, 1].
double Asin(double x);
double Acos(double x);

double Atan(double x);
double Atan2(double y, double x);

}  // namespace rutile::cop::go_math
